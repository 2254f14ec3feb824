/** SQLite files, through node:sqlite, libsql or better-sqlite3. */
import { accessSync, constants, existsSync } from "node:fs";
import { dirname } from "node:path";
import type { SqliteLike } from "../../backends/sqlite.js";
import { InvalidConfigError, MissingPackageError, formatValue } from "../../core/errors/errors.js";
import { rejectOldPackage, type PeerName } from "../../core/errors/package-version.js";
import { given, type Kind } from "../kind.js";

/** The constructor that all three drivers provide. */
type DatabaseClass = new (path: string) => SqliteLike;

/** The example in errors. With a relative path, the lock would depend on the working directory. */
export const SINGLE_HOST_URL = "sqlite:/var/lib/app/locks.db";

export const sqliteKind: Kind = {
  kind: "sqlite",
  schemes: { sqlite: { tls: false } },
  forms: "sqlite:PATH (locks within one host)",
  fields: ["name", "table", "synchronous"],
  namespaceDefaults: { table: "quorum_lock" },
  hosts: "none",
  port: 0,
  pathIs: "file",
  packages: ["libsql", "better-sqlite3"],
  async open({ path = "", fields, place }) {
    const { sqlite } = await import("../../backends/sqlite.js");
    const Database = await databaseClass();
    // This handle only provides the path. The adapter opens the file again.
    let database: SqliteLike;
    try {
      database = new Database(path);
    } catch (error) {
      const rule = "the path of a writable file in an existing directory";
      throw new InvalidConfigError(place, rule, `${formatValue(path)} (${whyNot(path) ?? String(error)})`);
    }
    try {
      const backend = sqlite(database, given(fields, "name", "table", "synchronous"));
      return { backend, close: async () => void database.close() };
    } catch (error) {
      database.close();
      throw error;
    }
  },
};

/** The operating system's error, which SQLite doesn't report. Undefined if the file is accessible. */
function whyNot(path: string): string | undefined {
  try {
    accessSync(existsSync(path) ? path : dirname(path), constants.R_OK | constants.W_OK);
    return undefined;
  } catch (error) {
    return (error as Error).message.split(",")[0];
  }
}

/** Returns the first driver that loads. Rejects with a `MissingPackageError`. */
export async function databaseClass(): Promise<DatabaseClass> {
  const what = `SQLite files need Node 22.13 or newer (this is ${process.version}), or`;
  const causes: unknown[] = [];
  for (const load of [nodeSqlite, () => packaged("libsql", what), () => packaged("better-sqlite3", what)]) {
    try {
      const found = await load();
      if (found !== undefined) return found;
    } catch (error) {
      // Not installed, too old, or built for another platform.
      causes.push(error);
    }
  }
  const tooOld = causes.find((cause) => cause instanceof MissingPackageError);
  throw (
    tooOld ??
    new MissingPackageError(["libsql", "better-sqlite3"], what, { cause: new AggregateError(causes) })
  );
}

/** Bundlers must ignore these packages, because native addons don't work in a bundle. */
async function packaged(name: PeerName, what: string): Promise<DatabaseClass> {
  rejectOldPackage(name, what);
  const loaded: unknown = await import(/* webpackIgnore: true */ /* @vite-ignore */ name);
  return (loaded as { readonly default: DatabaseClass }).default;
}

/** Undefined if this version of Node has no node:sqlite. */
async function nodeSqlite(): Promise<DatabaseClass | undefined> {
  const { emitWarning } = process;
  // Suppresses the "experimental" warning. The API that we use has not changed since Node 22.13.
  process.emitWarning = ((warning: string | Error, ...rest: [never]) => {
    if (!/SQLite is an experimental/i.test(String(warning))) emitWarning.call(process, warning, ...rest);
  }) as typeof process.emitWarning;
  try {
    const builtin = process.getBuiltinModule as ((id: string) => object | undefined) | undefined;
    const found = builtin?.("node:sqlite");
    return found === undefined ? undefined : (Reflect.get(found, "DatabaseSync") as DatabaseClass);
  } finally {
    process.emitWarning = emitWarning;
  }
}
