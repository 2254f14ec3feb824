/** SQLite in files. It has no server, and so no faults of one. */
import { mkdir, readdir, rm, symlink } from "node:fs/promises";
import { join } from "node:path";
import Database from "libsql";
import { sqlite } from "../../../../src/backends/sqlite.js";
import type { SqliteFile } from "../../../../src/backends/sqlite/client.js";
import { newDataFolder } from "../../../support/servers/data-folder.js";
import type { Running, Store } from "../every/store.js";
import { other, same, type OptionTable } from "../every/option-table.js";

async function startFolder(): Promise<Running> {
  const dir = await newDataFolder();
  return {
    dir,
    url: `sqlite:${join(dir, "locks.db")}`,
    port: 0,
    keepsData: true,
    // There is nothing to restart. A checkpoint moves the log into the file, which other connections then
    // read.
    async restart() {
      for (const name of (await readdir(dir)).filter((each) => each.endsWith(".db"))) {
        const client = new Database(join(dir, name));
        client.exec("PRAGMA wal_checkpoint(TRUNCATE)");
        client.close();
      }
    },
    stop: () => rm(dir, { recursive: true, force: true }),
  };
}

export const stores: readonly Store[] = (["normal", "full"] as const).map((synchronous) => ({
  variant: `synchronous ${synchronous}`,
  ...(synchronous === "normal" && { runs: "day" as const }),
  lists: synchronous === "normal" ? ["conformance", "recipes", "example", "deployment"] : ["conformance"],
  start: startFolder,
  connect({ dir, place }, after) {
    const client = new Database(join(dir, `${place}.db`));
    after(() => client.close());
    return sqlite(client, { synchronous });
  },
  example: {
    packages: ["libsql"],
    addresses: /locks\.db/g,
    servers: 1,
    addressOf: ({ dir }) => join(dir, "locks.db"),
  },
  fromUrl(url, after) {
    const client = new Database(url.replace("sqlite:", ""));
    after(() => client.close());
    return sqlite(client);
  },
  async wipe({ dir }, place) {
    for (const each of [".db", ".db-wal", ".db-shm"]) await rm(join(dir, place + each), { force: true });
  },
}));

export const optionTable: OptionTable = {
  // A URL's backend has no open database.
  adapter: (file: SqliteFile, options) => sqlite(file.open(), options),
  trials: {
    name: [same("name=another")],
    table: [same("table=QUORUM_LOCK"), other("table=locks")],
    synchronous: [same("synchronous=full")],
    path: [
      same(async ({ dir }) => {
        await symlink(dir, join(dir, "link"));
        return `sqlite:${dir}/link/locks.db`;
      }),
      other(async ({ dir }) => {
        await mkdir(join(dir, "worker"));
        return `sqlite:${dir}/worker/locks.db`;
      }),
    ],
  },
};
