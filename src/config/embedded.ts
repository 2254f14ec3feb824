/** The embedded default: without a configured backend, a SQLite file of this user on this host. */
import { accessSync, constants, existsSync, mkdirSync, statSync } from "node:fs";
import { userInfo } from "node:os";
import { dirname, isAbsolute, join } from "node:path";
import { ConfigError, formatValue } from "../errors/errors.js";
import type { Environment } from "./environment.js";
import type { BackendSettings } from "./kind.js";

const FOLDER = "quorum-lock";
const FILE = "locks.db";
const OTHERS_MAY_WRITE = 0o022;

/** In `$XDG_STATE_HOME` or `~/.local/state`. Throws a `ConfigError` without a home folder. */
export function embeddedPath(env: Environment): string {
  const { XDG_STATE_HOME: state = "", HOME: home = "" } = env;
  // A relative path is ignored, because the lock would depend on the working directory.
  if (isAbsolute(state)) return join(state, FOLDER, FILE);
  return join(isAbsolute(home) ? home : homeOfUser(env), ".local", "state", FOLDER, FILE);
}

/** The user of a container may be missing in the list of users. */
function homeOfUser(env: Environment): string {
  try {
    return userInfo().homedir;
  } catch {
    throw unusable(
      env,
      `${env["HOME"] ? formatValue(env["HOME"]) : "nothing"}, and this user has no home folder`,
    );
  }
}

/** Makes the folder if it is missing. Throws a `ConfigError`. */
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
    path,
    fields: { name: "this host" },
    tls: undefined,
    parameters: new Map(),
    shown: [],
  };
}

/** Anyone who may write to the folder can take any lock, so it must be for this user alone. */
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
  // On Windows every folder has the mode 777, and no user id.
  if (me !== undefined && ((mode & OTHERS_MAY_WRITE) !== 0 || uid !== me)) {
    const rule = "such that only this user may write to the folder for locks of this host (chmod 700)";
    throw new ConfigError(placeOf(env), rule, formatValue(folder));
  }
}

/** Without `recursive`, which reports a missing folder where the file system is read-only. */
function makeFolders(folder: string): void {
  if (existsSync(folder)) return;
  makeFolders(dirname(folder));
  try {
    mkdirSync(folder, { mode: 0o700 });
  } catch (error) {
    // Another process may have made it meanwhile.
    if ((error as NodeJS.ErrnoException).code !== "EEXIST") throw error;
  }
}

function unusable(env: Environment, value: string): ConfigError {
  const place = placeOf(env);
  const orState = place.name === "HOME" ? "set XDG_STATE_HOME, or " : "";
  const rule =
    `a folder in which this user can write, for the file with the locks of this host ` +
    `(or ${orState}name a backend with --backend or QUORUM_LOCK_BACKENDS)`;
  return new ConfigError(place, rule, value);
}

function placeOf(env: Environment): { readonly kind: "variable"; readonly name: string } {
  return { kind: "variable", name: isAbsolute(env["XDG_STATE_HOME"] ?? "") ? "XDG_STATE_HOME" : "HOME" };
}
