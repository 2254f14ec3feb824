/** The backend behind `sqlite(database)` and a `sqlite:` URL. */
import { basename } from "node:path";
import { InvalidOptionError } from "../../core/errors/errors.js";
import { tableParts } from "../../core/errors/validate.js";
import { addressOf, serverAtPath } from "../../core/store/address.js";
import type { Backend, Capabilities } from "../../core/store/backend.js";
import { readOptions } from "../shared/read-options.js";
import type { SqliteFile } from "./client.js";
import { thisHost } from "./host.js";
import type { SqliteBackendOptions } from "./options.js";
import { createSqliteStore } from "./store.js";

const TABLE = "quorum_lock";

export function createSqliteBackend(file: SqliteFile, options: SqliteBackendOptions): Backend {
  const { name, synchronous } = readOptions("sqlite", options, {
    name: basename(file.path),
    table: TABLE,
    synchronous: "normal",
  });
  const table = quoted(options);
  if (synchronous !== "normal" && synchronous !== "full") {
    throw new InvalidOptionError({ call: "sqlite", name: "synchronous" }, '"normal" or "full"', synchronous);
  }

  const host = thisHost();
  const capabilities: Capabilities = {
    earlyByMs: 0,
    lateByMs: 1,
    expiryClock: host.expiryClock,
    durable: true,
    lists: true,
    acquireRoundTrips: 0,
  };
  return {
    kind: "sqlite",
    name,
    // SQLite ignores the letter case of table names.
    address: addressOf({ server: serverAtPath(file.path), namespace: [table.toLowerCase()] }),
    capabilities,
    client: file,
    open: (deployment) => createSqliteStore({ name, deployment, file, host, synchronous, table }),
  };
}

function quoted({ table = TABLE }: Pick<SqliteBackendOptions, "table">): string {
  const parts = tableParts({ call: "sqlite", name: "table" }, table);
  if (parts.length > 1) {
    throw new InvalidOptionError({ call: "sqlite", name: "table" }, "a name without a dot", table);
  }
  return `"${parts.join("")}"`;
}
