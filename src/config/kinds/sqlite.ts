/** SQLite files, through node:sqlite, libsql or better-sqlite3. */
import type { DatabaseClass } from "../../backends/sqlite/client.js";
import { MissingPackageError } from "../../core/errors/errors.js";
import { given, type Kind } from "../kind.js";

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
  async open({ path = "", fields, place, isForCommand, isOnlyDescribed }) {
    const { createSqliteBackend } = await import("../../backends/sqlite/create-backend.js");
    const { openByPath } = await import("../../backends/sqlite/open-by-path.js");
    const driver = await findDriver();
    const Database = await databaseClass(driver);
    const file =
      isOnlyDescribed === true
        ? { path, open: () => new Database(path) }
        : openByPath({ path, place, ownDriver: isForCommand === true ? undefined : driver }, Database);
    const backend = createSqliteBackend(file, given(fields, "name", "table", "synchronous"));
    return { backend, close: async () => undefined };
  },
};

/** Returns the name of the first driver that loads. Rejects with a `MissingPackageError`. */
export async function findDriver(): Promise<string> {
  if (nodeSqlite() !== undefined) return "node:sqlite";

  const what = `SQLite files need Node 22.13 or newer (this is ${process.version}), or`;
  const causes: unknown[] = [];
  for (const name of ["libsql", "better-sqlite3"] as const) {
    try {
      await databaseClass(name);
      return name;
    } catch (error) {
      // Not installed, or built for another platform.
      causes.push(error);
    }
  }
  throw new MissingPackageError(["libsql", "better-sqlite3"], what, { cause: new AggregateError(causes) });
}

/** Bundlers must ignore these packages, because native addons don't work in a bundle. */
async function databaseClass(driver: string): Promise<DatabaseClass> {
  if (driver === "node:sqlite") return nodeSqlite() as DatabaseClass;
  const loaded: unknown = await import(/* webpackIgnore: true */ /* @vite-ignore */ driver);
  return (loaded as { readonly default: DatabaseClass }).default;
}

/** Undefined if this version of Node has no node:sqlite. */
function nodeSqlite(): DatabaseClass | undefined {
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
