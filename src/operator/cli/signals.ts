/** The signals that quorum-lock forwards to its command. */
import { once } from "node:events";

/** These abort a wait for the lock, and are forwarded to a running command. */
export const ENDING_SIGNALS: readonly NodeJS.Signals[] = ["SIGINT", "SIGTERM", "SIGHUP", "SIGQUIT"];
/** These ask a running command to stop. Many commands treat SIGHUP as "reload your configuration" instead. */
export const STOPPING_SIGNALS: readonly NodeJS.Signals[] = ["SIGINT", "SIGTERM", "SIGQUIT"];
/** Forwarded to the command's whole process group, as a terminal would do. */
export const GROUP_SIGNALS: readonly NodeJS.Signals[] = [
  "SIGINT",
  "SIGHUP",
  "SIGQUIT",
  "SIGCONT",
  "SIGWINCH",
];
/**
 * Forwarded to the command only, as tini does, because they would kill child processes that don't handle
 * them. After SIGTERM, a command may want to wait for its children.
 */
export const LEADER_SIGNALS: readonly NodeJS.Signals[] = ["SIGTERM", "SIGUSR1", "SIGUSR2"];
/** Ctrl-Z. It is ignored, because a stopped holder cannot renew its lock. */
export const PAUSE_SIGNAL: NodeJS.Signals = "SIGTSTP";
export const PAUSE_REFUSED =
  "cannot be suspended, because the lock would expire; press Ctrl-C to stop the command";
/** Node resets an ignored SIGHUP before any of our code runs, so we can't tell that `nohup` started us. */
export const HUNG_UP =
  "the command was ended by SIGHUP, as at a logout. nohup can't prevent that, so start quorum-lock with setsid, or in tmux";

/** Resolves when this process gets the next of the `ENDING_SIGNALS`. */
export function signalled(): Promise<NodeJS.Signals> {
  return Promise.race(ENDING_SIGNALS.map((name) => once(process, name).then(() => name)));
}
