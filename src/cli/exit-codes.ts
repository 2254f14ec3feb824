/** The exit codes of the command line. Help and docs are made from this table. */
import { constants } from "node:os";

export interface ExitCode {
  readonly code: number;
  readonly brief: string;
  readonly meaning: string;
}

/** The numbers follow sysexits.h (64 to 78), timeout(1) (124) and shells (126, 127). */
export const EXIT = {
  ok: { code: 0, brief: "all went well", meaning: "all went well" },
  problem: {
    code: 1,
    brief: "a problem",
    meaning:
      "check found a problem, a job failed, timed out, was skipped or is overdue, a step of demo failed, or you did not confirm a change",
  },
  usage: {
    code: 64,
    brief: "usage",
    meaning: "wrong options, a package that is not installed, or run on Windows; nothing was locked",
  },
  unavailable: {
    code: 69,
    brief: "no quorum",
    meaning: "too few backends answered, or they are in quarantine; the command was not started",
  },
  internal: { code: 70, brief: "failure", meaning: "quorum-lock itself or its watchdog failed" },
  held: {
    code: 75,
    brief: "held",
    meaning: "another process held the lock for all of --wait; the command was not started",
  },
  lost: {
    code: 76,
    brief: "lock lost",
    meaning: "the lock could not be renewed, and the command was ended before the lock was lost",
  },
  superseded: {
    code: 79,
    brief: "superseded",
    meaning: "a run for a later time had started, and this one never did; the command was not started",
  },
  timedOut: {
    code: 124,
    brief: "timeout",
    meaning: "the command ran longer than --timeout, and was ended",
  },
  cannotExecute: { code: 126, brief: "cannot run", meaning: "the command cannot be executed" },
  notFound: { code: 127, brief: "not found", meaning: "the command was not found" },
} as const;

export const EXIT_RULES: readonly { readonly codes: string; readonly meaning: string }[] = [
  { codes: "0-255", meaning: "run: the exit code of the command" },
  { codes: "128+n", meaning: "signal n ended the command, or quorum-lock while it waited (130: Ctrl-C)" },
];

export function listCodes(codes: readonly ExitCode[]): string {
  return codes.map(({ code, brief }) => `${code} ${brief}`).join(", ");
}

/** As in shells. */
export function signalExitCode(signal: NodeJS.Signals): number {
  return 128 + constants.signals[signal];
}

/** Ends the process with an exit code and one line for the user. */
export class CommandLineError extends Error {
  override readonly name: string = "CommandLineError";
  readonly code = "COMMAND_LINE";
  readonly exitCode: number;

  constructor(exit: ExitCode | number, line: string, options?: { readonly cause: unknown }) {
    super(line, options);
    this.exitCode = typeof exit === "number" ? exit : exit.code;
  }
}
