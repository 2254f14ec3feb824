/** The configuration file decides where passwords are sent, so nobody else may own, write or replace it. */
import { fstatSync, lstatSync, realpathSync, statSync, type Stats } from "node:fs";
import { dirname, resolve } from "node:path";
import { ConfigError, type ConfigPlace } from "../errors/errors.js";

const GROUP_WRITES = 0o020;
const ALL_WRITE = 0o002;
/** In a folder with this bit, only the owner can replace a file. */
const STICKY = 0o1000;
const ROOT = 0;

/** Throws a `ConfigError`. `path` and `descriptor` are of the same open file. */
export function refuseStrangers(path: string, descriptor: number): void {
  const me = process.getuid?.();
  // On Windows.
  if (me === undefined) return;
  const file = fstatSync(descriptor);
  const why =
    ownedByStranger(file, me) ??
    ownedByStranger(lstatSync(path), me) ??
    writtenByStrangers(file) ??
    [dirname(resolve(path)), dirname(realpathSync(path))].map(replacedByStrangers).find(Boolean);
  if (why === undefined) return;
  const rule =
    "owned by this user or root, and writable by nobody else, because it decides where passwords are sent " +
    "(chown or chmod it, or name it with --config or QUORUM_LOCK_CONFIG if you trust it)";
  throw new ConfigError(fileItself(resolve(path)), rule, why);
}

export function fileItself(file: string): ConfigPlace & { readonly kind: "file" } {
  return { kind: "file", file, line: 1, column: 1, key: "the file" };
}

function ownedByStranger({ uid }: Stats, me: number): string | undefined {
  return uid === me || uid === ROOT
    ? undefined
    : `a file that belongs to user ${uid}, while this is user ${me}`;
}

function writtenByStrangers({ mode, uid, gid }: Stats): string | undefined {
  if ((mode & ALL_WRITE) !== 0) return "a file that everybody may write";
  // Many systems give each user a group with the same number, which may write by default.
  const isOwnGroup = gid === uid || gid === ROOT;
  return (mode & GROUP_WRITES) === 0 || isOwnGroup ? undefined : `a file that group ${gid} may write`;
}

function replacedByStrangers(folder: string): string | undefined {
  const { mode } = statSync(folder);
  const isOpen = (mode & ALL_WRITE) !== 0 && (mode & STICKY) === 0;
  return isOpen ? `a file in ${folder}, where everybody may replace it` : undefined;
}
