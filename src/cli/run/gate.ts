/**
 * Creates the process of a command, but executes the command only when the gate is opened. In between the
 * watchdog learns its process group, so that the command never runs without a watchdog.
 *
 * The gate is a shell that waits for a line and then replaces itself by the command (`exec`), which Node
 * cannot do. If quorum-lock dies before, the shell ends without the command.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import type { Writable } from "node:stream";
import { fileURLToPath } from "node:url";
import { helperEnvironment } from "../../locker/hold/helper-environment.js";
import { CommandLineError, EXIT, signalExitCode } from "../exit-codes.js";

export interface Command {
  readonly name: string;
  readonly args: readonly string[];
  /** Added to the environment of this process. */
  readonly env: Readonly<Record<string, string>>;
}

export interface GatedCommand {
  readonly pid: number;
  /** The exit code, as in shells. Never rejects. */
  readonly ended: Promise<number>;
  open(): void;
}

const SHELL = "/bin/sh";
const RELAY = fileURLToPath(new URL("./relay.js", import.meta.url));
const SCRIPT = 'read -r _ <&3 && exec "$@" 3<&-';

/** The variables that tell a command of its lock. An outer run has set them for another lock. */
const LOCK_VARIABLES = ["QUORUM_LOCK_KEY", "QUORUM_LOCK_TOKEN", "QUORUM_LOCK_TOKENS", "QUORUM_LOCK_PERMIT"];

/** Rejects with a {@link CommandLineError} if the process cannot be created. */
export async function startGated(command: Command, shell: string = SHELL): Promise<GatedCommand> {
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
    const ended = new Promise<number>((resolve) => {
      child.once("exit", (code, signal) => resolve(signal === null ? (code ?? 0) : signalExitCode(signal)));
    });
    await once(child, "spawn");
    const gate = child.stdio[3] as Writable;
    // A signal may have ended the process.
    gate.on("error", () => undefined);
    const open = (): void => {
      if (!gate.writableEnded) gate.end(`${word}\n`);
    };
    return { pid: child.pid ?? 0, ended, open };
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    const why = code === "E2BIG" ? "its arguments and environment are too long" : message;
    throw new CommandLineError(EXIT.cannotExecute, `the command cannot be started: ${why}`, { cause: error });
  }
}

/**
 * A Node program (relay.ts) replaces the shell where there is none, as in small containers, and for variables
 * such as `spring.datasource.password`, which some shells (dash) drop. It gets the environment through the
 * pipe, so that `ps` does not show it.
 */
function byRelay(env: NodeJS.ProcessEnv) {
  const startEnv = helperEnvironment(env);
  return { file: process.execPath, args: [RELAY], startEnv, word: JSON.stringify(env) };
}
