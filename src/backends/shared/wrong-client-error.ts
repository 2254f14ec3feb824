import { InvalidOptionError } from "../../core/errors/errors.js";

/** The error for anything but a client of the adapter's driver, such as an ORM's object. `rule` names that client. */
export function wrongClientError(adapter: string, rule: string, client: unknown): InvalidOptionError {
  const otherwise = "or give the server's URL to openLocker({ backends: [url] }) from quorum-lock/config";
  // The value itself is omitted, because it may contain a password.
  const got = client instanceof Promise ? client : typeof client;
  return new InvalidOptionError(`${adapter}(client)`, `${rule} (${otherwise})`, got);
}
