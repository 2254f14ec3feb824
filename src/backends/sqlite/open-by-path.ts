/**
 * Opens the file of a `sqlite:` URL, unless the application may use it with another driver. See
 * `file-locks.ts`.
 */
import { accessSync, constants, existsSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { getEnvironmentData, setEnvironmentData } from "node:worker_threads";
import { formatValue, InvalidConfigError, type ConfigPlace } from "../../core/errors/errors.js";
import { fileOf, type DatabaseClass, type SqliteFile, type SqliteLike } from "./client.js";
import { descriptorsOf, FOREIGN_TABLE, hasOtherCopy, USE_OWN_FILE } from "./file-locks.js";

interface Target extends Omit<SqliteFile, "open"> {
  readonly place: ConfigPlace;
}

/** Throws `INVALID_CONFIG`. */
export function openByPath({ path, place, ownDriver }: Target, Database: DatabaseClass): SqliteFile {
  const invalid = (rule: string, why: string): Error =>
    new InvalidConfigError(place, rule, `${formatValue(path)} (${why})`);
  const shared = (why: string): Error =>
    invalid(
      "a file that is only used for locks",
      `${why}, and two drivers in one process would corrupt it; ${USE_OWN_FILE}`,
    );

  // This must come first: even a look at the tables would drop the other driver's locks.
  const acceptedAs = `quorum-lock sqlite:${resolve(path)}`;
  if (ownDriver !== undefined && descriptorsOf(path).length > 0 && hasOtherCopy(ownDriver)) {
    // If this thread or its parent has accepted the file before, another locker is using it.
    const known = getEnvironmentData(acceptedAs);
    if (typeof known !== "string") throw shared("this process already has it open");
    return { path: known, open: () => new Database(known), ownDriver };
  }

  let database: SqliteLike;
  try {
    database = new Database(path);
  } catch (error) {
    throw invalid("the path of a writable file in an existing directory", whyNot(path) ?? String(error));
  }

  try {
    if (ownDriver !== undefined && hasForeignTable(database)) throw shared("it has other tables");
    const file = fileOf(database);
    setEnvironmentData(acceptedAs, file.path);
    return { ...file, ownDriver };
  } finally {
    database.close();
  }
}

/**
 * Prepares no statement, because libsql stays open until those are garbage-collected. By then, the
 * application may have opened the file with its own driver. If the file is busy or broken, the adapter looks
 * again, and reports that.
 */
function hasForeignTable(database: SqliteLike): boolean {
  const constraint = "no_foreign_table";
  try {
    database.exec(`PRAGMA temp_store = MEMORY;
      CREATE TEMP TABLE probe (name CONSTRAINT ${constraint} CHECK (name IS NULL));
      INSERT INTO probe ${FOREIGN_TABLE}`);
    return false;
  } catch (error) {
    return String(error).includes(constraint);
  }
}

/** The operating system's error, which SQLite doesn't report. Undefined if the file is accessible. */
function whyNot(path: string): string | undefined {
  try {
    accessSync(existsSync(path) ? path : dirname(path), constants.R_OK | constants.W_OK);
    return undefined;
  } catch (error) {
    return (error as Error).message.split(",")[0];
  }
}
