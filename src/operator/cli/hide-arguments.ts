import { redactedUrl } from "../../core/errors/secrets.js";

/**
 * Removes the credentials of URLs from this process's entry in the process list, which every user of the host
 * can read. That includes the arguments of `run`'s command, which may be another `run`. `process.argv` stays
 * as it is.
 */
export function hideArguments(args: readonly string[]): void {
  const shown = args.map((arg) => {
    const at = arg.indexOf("://");
    return at === -1 ? arg : `${arg.slice(0, at)}://${redactedUrl(arg.slice(at + "://".length))}`;
  });
  if (shown.some((arg, i) => arg !== args[i])) process.title = ["quorum-lock", ...shown].join(" ");
}
