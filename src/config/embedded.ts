/** The local fallback: without a configured backend, locks live in a per-user SQLite file on this host. */
import { accessSync, constants, existsSync, mkdirSync, statSync } from "node:fs";
import { userInfo } from "node:os";
import { dirname, isAbsolute, join } from "node:path";
import { InvalidConfigError, formatValue } from "../errors/errors.js";
import type { Environment } from "./environment.js";
import type { BackendSettings } from "./kind.js";

const FOLDER = "quorum-lock";
const FILE = "locks.db";
const OTHERS_MAY_WRITE = 0o022;

/** The file's path, in `$XDG_STATE_HOME` or `~/.local/state`. Throws an `InvalidConfigError` if there is no home directory. */
export function embeddedPath(env: Environment): string {
  const { XDG_STATE_HOME: state = "", HOME: home = "" } = env;
  // A relative path is ignored, because the lock would depend on the working directory.
  if (isAbsolute(state)) return join(state, FOLDER, FILE);
  return join(isAbsolute(home) ? home : homeOfUser(env), ".local", "state", FOLDER, FILE);
}

/** In a container, the user may have no entry in /etc/passwd. */
function homeOfUser(env: Environment): string {
  try {
    return userInfo().homedir;
  } catch {
    throw unusable(
      env,
      `${env["HOME"] ? formatValue(env["HOME"]) : "nothing"}, and this user has no home directory`,
    );
  }
}

/** Creates the directory if necessary. Throws an `InvalidConfigError`. */
export function embeddedBackend(env: Environment): BackendSettings {
  const path = embeddedPath(env);
  makeFolder(join(path, ".."), env);
  const place = { kind: "code", name: "backends" } as const;
  return {
    kind: "sqlite",
    scheme: "sqlite",
    url: `sqlite:${path}`,
    place,
    hosts: [],
    urlHosts: [],
    path,
    fields: { name: "this host" },
    tls: undefined,
    tlsFiles: {},
    parameters: new Map(),
    shown: [],
  };
}

/** Anyone who can write to the directory can steal any lock, so only this user may. */
function makeFolder(folder: string, env: Environment): void {
  let mode: number;
  let uid: number;
  try {
    makeFolders(folder);
    accessSync(folder, constants.W_OK);
    ({ mode, uid } = statSync(folder));
  } catch (error) {
    const [reason] = (error as Error).message.split(",");
    throw unusable(env, `${formatValue(folder)} (${reason})`);
  }

  const me = process.getuid?.();
  // Windows has no user ids, and reports mode 777 for every directory.
  if (me !== undefined && ((mode & OTHERS_MAY_WRITE) !== 0 || uid !== me)) {
    const rule = "a path where only this user can write to the lock directory (chmod 700)";
    throw new InvalidConfigError(placeOf(env), rule, formatValue(folder));
  }
}

/** Avoids `recursive`, which reports a read-only file system as a missing directory. */
function makeFolders(folder: string): void {
  if (existsSync(folder)) return;
  makeFolders(dirname(folder));
  try {
    mkdirSync(folder, { mode: 0o700 });
  } catch (error) {
    // Another process may have created it in the meantime.
    if ((error as NodeJS.ErrnoException).code !== "EEXIST") throw error;
  }
}

function unusable(env: Environment, value: string): InvalidConfigError {
  const place = placeOf(env);
  const orState = place.name === "HOME" ? "set XDG_STATE_HOME, or " : "";
  const rule =
    `a writable directory, for the local lock file ` +
    `(or ${orState}configure a backend with --backend or QUORUM_LOCK_BACKENDS)`;
  return new InvalidConfigError(place, rule, value);
}

function placeOf(env: Environment): { readonly kind: "variable"; readonly name: string } {
  return { kind: "variable", name: isAbsolute(env["XDG_STATE_HOME"] ?? "") ? "XDG_STATE_HOME" : "HOME" };
}
