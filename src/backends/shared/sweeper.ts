/**
 * Deletes rows whose retention has passed, in the background of other traffic: at most one small page a
 * second, and a pause after the end of the table.
 */
import { bytesOf, isLockRow, keyAfter, type ReadPage } from "./sql-server.js";

export interface SweeperOptions {
  readonly retentionMs: number;
  readonly read: ReadPage;
  /** Deletes the rows of these keys that are still old. */
  readonly purge: (keys: readonly Buffer[]) => Promise<unknown>;
}

const PAGE_SIZE = 256;
const PAGE_EVERY_MS = 1_000;
const MAX_ROUND_EVERY_MS = 60_000;

/**
 * Returns a function to call after each statement for a key. It sweeps a page if one is due, and never waits or
 * throws. It begins at the key in use, so that short-lived processes do not all sweep the same page.
 */
export function createSweeper({ retentionMs, read, purge }: SweeperOptions): (key: string) => void {
  const roundEveryMs = Math.min(MAX_ROUND_EVERY_MS, Math.max(PAGE_EVERY_MS, retentionMs / 10));
  /** The last key of the page before. */
  let last: Buffer | undefined;
  // Not after the first statement, since a process that lives for one lock needs no second connection.
  let dueAt = performance.now() + PAGE_EVERY_MS;

  async function sweep(after: Buffer): Promise<void> {
    let failoverMs = roundEveryMs;
    try {
      const rows = (await read(keyAfter(after), PAGE_SIZE)).filter(isLockRow);
      const old = rows.filter(({ isOld }) => isOld).map(({ key }) => key);
      if (old.length > 0) await purge(old);
      const isEnd = rows.length < PAGE_SIZE;
      last = isEnd ? bytesOf("") : rows.at(-1)?.key;
      if (!isEnd) failoverMs = PAGE_EVERY_MS;
    } catch {
      // The next operation meets the same fault, and reports it. Old rows can wait.
    }
    dueAt = performance.now() + failoverMs;
  }

  return (key) => {
    if (performance.now() < dueAt) return;
    dueAt = Number.POSITIVE_INFINITY;
    void sweep(last ?? bytesOf(key));
  };
}
