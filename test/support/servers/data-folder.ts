import { mkdtemp } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

/** An empty folder for the data of one store. `vitest.config.ts` says when it is in memory. */
export function newDataFolder(): Promise<string> {
  return mkdtemp(join(process.env["QL_DATA_FOLDER"] ?? tmpdir(), "quorum-lock-server-"));
}
