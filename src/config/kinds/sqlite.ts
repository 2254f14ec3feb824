/** SQLite files, through node:sqlite, libsql or better-sqlite3. */
import { accessSync, constants, existsSync } from "node:fs";
import { dirname } from "node:path";
import type { SqliteLike } from "../../backends/sqlite.js";
import { ConfigError, MissingPackageError, formatValue } from "../../errors/errors.js";
import { given, type Kind } from "../kind.js";

/** All three packages have such a class. */
type DatabaseClass = new (path: string) => SqliteLike;

export const sqliteKind: Kind = {
  kind: "sqlite",
  schemes: { sqlite: { tls: false } },
  forms: "sqlite:PATH (the processes of one host)",
  fields: ["name", "table", "synchronous"],
  hosts: "none",
  port: 0,
  pathIs: "file",
  packages: ["libsql", "better-sqlite3"],
  async open({ path = "", fields, place }) {
    const { sqlite } = await import("../../backends/sqlite.js");
    const Database = await databaseClass();
    // For its path only: the adapter opens the file again.
    let database: SqliteLike;
    try {
      database = new Database(path);
    } catch (error) {
      const rule = "the path of a file that this user can write, in a folder that is there";
      throw new ConfigError(place, rule, `${formatValue(path)} (${whyNot(path) ?? String(error)})`);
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

/** The reason of the system, which SQLite does not give; undefined where there is none. */
function whyNot(path: string): string | undefined {
  try {
    accessSync(existsSync(path) ? path : dirname(path), constants.R_OK | constants.W_OK);
    return undefined;
  } catch (error) {
    return (error as Error).message.split(",")[0];
  }
}

/** Takes the first that can be loaded. Rejects with a `MissingPackageError`. */
export async function databaseClass(): Promise<DatabaseClass> {
  const causes: unknown[] = [];
  for (const load of [nodeSqlite, () => packaged("libsql"), () => packaged("better-sqlite3")]) {
    try {
      const found = await load();
      if (found !== undefined) return found;
    } catch (error) {
      // Not installed, or made for another machine.
      causes.push(error);
    }
  }
  const what = `SQLite files need Node 22.13 or newer (this is ${process.version}), or`;
  throw new MissingPackageError(["libsql", "better-sqlite3"], what, { cause: new AggregateError(causes) });
}

/** Bundlers must ignore these packages: a native one does not work in a bundle. */
async function packaged(name: string): Promise<DatabaseClass> {
  const loaded: unknown = await import(/* webpackIgnore: true */ /* @vite-ignore */ name);
  return (loaded as { readonly default: DatabaseClass }).default;
}

/** Undefined where this Node has none. */
async function nodeSqlite(): Promise<DatabaseClass | undefined> {
  const { emitWarning } = process;
  // Hides a warning that the interface may change. It has not since Node 22.13.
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
