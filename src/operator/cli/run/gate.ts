/**
 * Spawns a command's process, but holds it at a gate until the watchdog knows its process group. Otherwise,
 * if quorum-lock were killed right after the spawn, the command would keep running after its lock had
 * expired.
 *
 * The gate is a shell that waits for a line, and then replaces itself with the command (`exec`), which Node
 * cannot do. If quorum-lock dies first, the shell exits without running the command.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import type { Writable } from "node:stream";
import { fileURLToPath } from "node:url";
import { LOCK_VARIABLES } from "../../../config/schema.js";
import { helperEnvironment } from "./helper-environment.js";
import { CommandLineError, endingAfter, EXIT, type Ending } from "../exit-codes.js";
import { send } from "./process-group.js";

export interface Command {
  readonly name: string;
  readonly args: readonly string[];
  /** Added to the environment of this process. */
  readonly env: Readonly<Record<string, string>>;
}

export interface GatedCommand {
  readonly pid: number;
  /** Resolves to the exit code, or 128 + n after any signal n but SIGINT. Never rejects. */
  readonly ended: Promise<Ending>;
  open(): void;
  /** Signals the command alone. Don't call it after the exit, when the process id may have been reused. */
  signal(name: NodeJS.Signals): void;
}

const SHELL = "/bin/sh";
const RELAY = fileURLToPath(new URL("./relay.js", import.meta.url));
const SCRIPT = 'read -r _ <&3 && exec "$@" 3<&-';

/** Rejects with a {@link CommandLineError} if the process cannot be created. */
export async function startGated(command: Command, shell: string = SHELL): Promise<GatedCommand> {
  // Values inherited from an outer `run` describe a different lock.
  const outer = Object.entries(process.env).filter(([name]) => !LOCK_VARIABLES.includes(name));
  const env = { ...Object.fromEntries(outer), ...command.env };
  const isForShell = existsSync(shell) && Object.keys(env).every((name) => /^[A-Za-z_]\w*$/.test(name));
  const { file, args, startEnv, word } = isForShell
    ? { file: shell, args: ["-c", SCRIPT, "quorum-lock"], startEnv: env, word: "go" }
    : byRelay(env);

  try {
    const child = spawn(file, [...args, command.name, ...command.args], {
      detached: true,
      stdio: ["inherit", "inherit", "inherit", "pipe"],
      env: startEnv,
    });
    const ended = new Promise<Ending>((resolve) => {
      child.once("exit", (code, signal) => resolve(signal === null ? (code ?? 0) : endingAfter(signal)));
    });
    await once(child, "spawn");
    const gate = child.stdio[3] as Writable;
    // A signal may have killed the process already. `ended` reports that.
    gate.on("error", () => undefined);
    const pid = child.pid as number;
    let isOpen = false;
    const open = (): void => {
      if (!isOpen) gate.write(`${word}\n`);
      isOpen = true;
    };
    const signal = (name: NodeJS.Signals): void => {
      if (isOpen && !isForShell) gate.write(`${name}\n`);
      else send(pid, name);
    };
    return { pid, ended, open, signal };
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    const why = code === "E2BIG" ? "its arguments and environment are too long" : message;
    throw new CommandLineError(EXIT.cannotExecute, `cannot start the command: ${why}`, { cause: error });
  }
}

/**
 * Uses relay.ts instead of the shell. That is needed in minimal containers without a shell, and for variables
 * such as `spring.datasource.password`, which some shells (dash) drop. The relay receives the environment
 * through the pipe, so that `ps` doesn't show it.
 */
function byRelay(env: NodeJS.ProcessEnv) {
  const startEnv = helperEnvironment(env);
  return { file: process.execPath, args: [RELAY], startEnv, word: JSON.stringify(env) };
}
