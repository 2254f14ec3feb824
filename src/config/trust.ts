/**
 * Checks that no other user can modify the implicit configuration file.
 *
 * The file can expand variables into a backend's URL. Anyone who could plant a quorum-lock.yaml in the
 * working directory could have this user's passwords sent to their own server.
 */
import { fstatSync, lstatSync, realpathSync, statSync, type Stats } from "node:fs";
import { dirname, resolve } from "node:path";
import { InvalidConfigError, type ConfigPlace } from "../core/errors/errors.js";

const GROUP_WRITES = 0o020;
const ALL_WRITE = 0o002;
/** In a sticky directory, such as /tmp, only a file's owner can replace it. */
const STICKY = 0o1000;
const ROOT = 0;

/** Throws an `InvalidConfigError`. `descriptor` must be the open file at `path`. */
export function rejectUntrusted(path: string, descriptor: number): void {
  const me = process.getuid?.();
  // Windows has no user ids.
  if (me === undefined) return;

  const file = fstatSync(descriptor);
  const why =
    ownedByOtherUser(file, me) ??
    ownedByOtherUser(lstatSync(path), me) ??
    writableByOthers(file) ??
    [dirname(resolve(path)), dirname(realpathSync(path))].map(replaceableByOthers).find(Boolean);
  if (why === undefined) return;

  const rule =
    "owned by this user or root and writable by nobody else, because it controls where passwords are sent " +
    "(chown or chmod it, or name it with --config or QUORUM_LOCK_CONFIG if you trust it)";
  throw new InvalidConfigError(fileItself(resolve(path)), rule, why);
}

export function fileItself(file: string): ConfigPlace & { readonly kind: "file" } {
  return { kind: "file", file, line: 1, column: 1, key: "the file" };
}

function ownedByOtherUser({ uid }: Stats, me: number): string | undefined {
  return uid === me || uid === ROOT
    ? undefined
    : `a file that belongs to user ${uid}, but this process runs as user ${me}`;
}

function writableByOthers({ mode, uid, gid }: Stats): string | undefined {
  if ((mode & ALL_WRITE) !== 0) return "a file that anyone can write to";
  // Many systems give each user a private group with the same id, and make files group-writable by default.
  const isOwnGroup = gid === uid || gid === ROOT;
  return (mode & GROUP_WRITES) === 0 || isOwnGroup ? undefined : `a file that group ${gid} can write to`;
}

function replaceableByOthers(folder: string): string | undefined {
  const { mode } = statSync(folder);
  const isOpen = (mode & ALL_WRITE) !== 0 && (mode & STICKY) === 0;
  return isOpen ? `a file in ${folder}, where anyone can replace it` : undefined;
}
