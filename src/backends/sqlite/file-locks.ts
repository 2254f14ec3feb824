/**
 * SQLite coordinates through POSIX locks. They belong to the process, and closing any descriptor of a file
 * drops all of them (https://sqlite.org/howtocorrupt.html, section 2.2). Two things can go wrong:
 *
 * - The process opens the file with a second copy of SQLite. That copy assumes that it is the only user, and
 *   deletes the write-ahead log when it closes. So we use the application's copy, or a file of our own.
 * - The process copies the file for a backup. Then the next short command assumes that it is the only user.
 *
 * Either way, the process would go on committing to a log that nobody else sees, and every lock could have
 * two holders. Nothing here opens the file, since that would do the very same harm.
 */
import {
  closeSync,
  existsSync,
  fstatSync,
  openSync,
  readdirSync,
  readFileSync,
  readSync,
  statSync,
  type Stats,
} from "node:fs";
import { ifAvailable } from "./host.js";

/** Finds a table that isn't a lock table. */
export const FOREIGN_TABLE = `SELECT name FROM sqlite_master
  WHERE type = 'table' AND name NOT LIKE 'sqlite%' AND sql NOT LIKE '%retain_until_wall_ms%' LIMIT 1`;

export const USE_OWN_FILE = "give the locks a file of their own, or pass your open database to sqlite()";

/** Every copy of SQLite contains this message. An addon's name proves nothing, since bundlers rename them. */
const SQLITE_TEXT = "database disk image is malformed";
/** Addons that only link to a copy. */
const SQLITE_ADDON = /(sqlite|libsql|sqlcipher|turso).*\.node$/i;
const addons = new Map<string, boolean>();

/** The watches of all connections that are still open. */
const watches = new Set<LogWatch>();

/** Notices when a connection in WAL mode no longer shares its log with other processes. */
export class LogWatch {
  readonly #log: string;
  readonly #inode: string | undefined;
  readonly #locks: readonly FileLock[];

  constructor(path: string) {
    this.#log = `${path}-wal`;
    this.#inode = inodeOf(this.#log);
    // Other systems don't show their locks, so there we only notice once the log has been deleted.
    this.#locks =
      ifAvailable(() => existsSync("/proc/locks")) === true
        ? [new FileLock(path), new FileLock(`${path}-shm`)]
        : [];

    if (watches.size === 0) process.on("beforeExit", spareReplacedLogs);
    watches.add(this);
  }

  isShared(): boolean {
    return inodeOf(this.#log) === this.#inode && this.#locks.every((lock) => lock.isHeld());
  }

  /** True if another process has started a new log since. */
  get isReplaced(): boolean {
    return (inodeOf(this.#log) ?? this.#inode) !== this.#inode;
  }

  /** Only call this if the connection is closed too. */
  close(): void {
    for (const lock of this.#locks) lock.close();
    watches.delete(this);
    if (watches.size === 0) process.off("beforeExit", spareReplacedLogs);
  }
}

/**
 * When a process runs out of work, the drivers close their connections, which deletes whichever log has the
 * file's name. If that is another process's by now, its commits would be lost. An explicit exit, after all
 * other listeners, skips that cleanup.
 */
function spareReplacedLogs(): void {
  if ([...watches].some((watch) => watch.isReplaced)) process.once("exit", () => process.exit());
}

/** This process's lock on a file. Linux lists it under the descriptor through which it was taken. */
class FileLock {
  readonly #path: string;
  readonly #text = Buffer.alloc(256);
  /** That descriptor's entry in /proc. It stays open, because it is read for every request. */
  #info: number | undefined;

  constructor(path: string) {
    this.#path = path;
  }

  isHeld(): boolean {
    if (this.#isListed()) return true;
    return descriptorsOf(this.#path).some((descriptor) => {
      this.close();
      this.#info = ifAvailable(() => openSync(`/proc/self/fdinfo/${descriptor}`, "r"));
      return this.#isListed();
    });
  }

  close(): void {
    if (this.#info !== undefined) closeSync(this.#info);
    this.#info = undefined;
  }

  #isListed(): boolean {
    const info = this.#info;
    if (info === undefined) return false;
    const length = ifAvailable(() => readSync(info, this.#text, 0, this.#text.length, 0)) ?? 0;
    return this.#text.subarray(0, length).includes("\nlock:");
  }
}

/** The descriptors with which any thread has the file open. None on Windows, where each has its own locks. */
export function descriptorsOf(path: string): readonly number[] {
  const inode = inodeOf(path);
  if (inode === undefined) return [];
  const all =
    ifAvailable(() => readdirSync(process.platform === "linux" ? "/proc/self/fd" : "/dev/fd")) ?? [];
  return all.map(Number).filter((descriptor) => ifAvailable(() => inodeIn(fstatSync(descriptor))) === inode);
}

/** Whether the process has loaded a copy of SQLite besides that of `driver`. True if we can't tell. */
export function hasOtherCopy(driver: string): boolean {
  const libraries = ifAvailable(loadedLibraries);
  if (libraries === undefined) return true;
  return libraries.filter(isSqliteAddon).length > (driver === "node:sqlite" ? 0 : 1);
}

function isSqliteAddon(file: string): boolean {
  if (!file.endsWith(".node")) return false;
  const isSqlite =
    addons.get(file) ??
    (SQLITE_ADDON.test(file) || ifAvailable(() => readFileSync(file).includes(SQLITE_TEXT)) !== false);
  addons.set(file, isSqlite);
  return isSqlite;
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

export function inodeOf(path: string): string | undefined {
  const stats = ifAvailable(() => statSync(path, { throwIfNoEntry: false }));
  return stats && inodeIn(stats);
}

function inodeIn({ dev, ino }: Stats): string {
  return `${dev}:${ino}`;
}
