import { formatValue, InvalidOptionError, MissingPackageError } from "../../core/errors/errors.js";

/**
 * The error for a client of a version before `oldest`. The peer ranges allow every version, since npm would
 * otherwise refuse to install us beside a driver that the application doesn't use for locks.
 */
export function oldDriverError(driver: string, oldest: string): MissingPackageError {
  return new MissingPackageError([driver], "this backend needs", { oldest });
}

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
