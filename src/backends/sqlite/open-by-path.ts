/** Opens the file of a `sqlite:` URL, unless the application may use it with another driver. See `file-locks.ts`. */
import { accessSync, constants, existsSync } from "node:fs";
import { dirname } from "node:path";
import { formatValue, InvalidConfigError, type ConfigPlace } from "../../core/errors/errors.js";
import { fileOf, type DatabaseClass, type Row, type SqliteFile, type SqliteLike } from "./client.js";
import { descriptorsOf, FOREIGN_TABLE, USE_OWN_FILE } from "./file-locks.js";
import { ifAvailable } from "./host.js";

interface Target extends Omit<SqliteFile, "open"> {
  readonly place: ConfigPlace;
}

/** The native addons that contain a copy of SQLite. The query engine is Prisma's. */
const SQLITE_ADDON = /(sqlite|libsql|sqlcipher|turso|query_engine).*\.node$/i;

/** The paths that have passed. If the process has one of those files open, that is our own doing. */
const accepted = new Set<string>();

/** Throws `INVALID_CONFIG`. */
export function openByPath(
  { path, place, driver, isOnlyForLocks }: Target,
  Database: DatabaseClass,
): SqliteFile {
  const invalid = (rule: string, why: string): Error =>
    new InvalidConfigError(place, rule, `${formatValue(path)} (${why})`);
  const shared = (why: string): Error =>
    invalid(
      "a file that is only used for locks",
      `${why}, and two drivers in one process would corrupt it; ${USE_OWN_FILE}`,
    );

  // This must come first: even a look at the tables would drop the other driver's locks.
  if (isOnlyForLocks && !accepted.has(path) && descriptorsOf(path).length > 0 && hasOtherCopy(driver))
    throw shared("this process already has it open");

  let database: SqliteLike;
  try {
    database = new Database(path);
  } catch (error) {
    throw invalid("the path of a writable file in an existing directory", whyNot(path) ?? String(error));
  }

  try {
    const table = isOnlyForLocks ? foreignTableIn(database) : undefined;
    if (table !== undefined) throw shared(`it has the table ${table["name"]}`);
    accepted.add(path);
    return { ...fileOf(database), driver, isOnlyForLocks };
  } finally {
    database.close();
  }
}

/** If the file is busy or broken, the adapter looks again, and reports that. */
function foreignTableIn(database: SqliteLike): Row | undefined {
  return ifAvailable(() => database.prepare(FOREIGN_TABLE).all()[0] as Row | undefined);
}

/** Without another copy, a file that is open does no harm. A locker in another thread may be using it. */
function hasOtherCopy(driver: string | undefined): boolean {
  const libraries = ifAvailable(loadedLibraries);
  if (libraries === undefined) return true;
  return libraries.filter((file) => SQLITE_ADDON.test(file)).length > (driver === "node:sqlite" ? 0 : 1);
}

/** Those of all threads. */
function loadedLibraries(): readonly string[] | undefined {
  const { report } = process;
  const excludeNetwork: unknown = Reflect.get(report, "excludeNetwork");
  // Otherwise the report would look up the name of every socket's peer.
  Object.assign(report, { excludeNetwork: true });
  try {
    return (report.getReport() as { readonly sharedObjects?: readonly string[] }).sharedObjects;
  } finally {
    Object.assign(report, { excludeNetwork });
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
