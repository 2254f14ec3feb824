/** Writes to a descriptor from Node's thread pool, which leaves a pipe's mode as it is. */
import { write } from "node:fs";
import { setTimeout as delay } from "node:timers/promises";
import { promisify } from "node:util";

const TRY_EVERY_MS = 20;

/**
 * Resolves when the reader has taken all lines, or has gone. Each is a write of its own, because a pipe may
 * mix the command's output into a long one.
 */
export async function writeLines(fd: number, lines: readonly string[]): Promise<void> {
  for (const line of lines) {
    let rest = Buffer.from(line);
    while (rest.length > 0) {
      try {
        rest = rest.subarray((await promisify(write)(fd, rest)).bytesWritten);
      } catch (error) {
        // There is nowhere left to report that stderr has failed.
        if ((error as NodeJS.ErrnoException).code !== "EAGAIN") return;
        // Another process made the pipe non-blocking, and its reader is slow.
        await delay(TRY_EVERY_MS);
      }
    }
  }
}
