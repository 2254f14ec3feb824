import { formatValue, InvalidOptionError } from "../../core/errors/errors.js";

/** The error for anything but a client of the adapter's driver, which `rule` names. */
export function wrongClientError(adapter: string, rule: string, client: unknown): InvalidOptionError {
  const option = `${adapter}(client)`;
  // The usual message says to await it, and other advice would distract from that.
  if (client instanceof Promise) return new InvalidOptionError(option, rule, client);

  const message =
    `option ${option} must be ${rule}; got ${formatValue(client)}. ` +
    "You can also give the server's URL to openLocker({ backends: [url] }) from quorum-lock/config";
  return new InvalidOptionError(option, rule, client, message);
}
