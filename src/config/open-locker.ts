/** `openLocker`: a locker from the environment, which owns its clients. */
import { outsideCaller } from "../core/runtime/async-context.js";
import { openLockerOwning } from "../core/api/create-locker.js";
import type { Locker } from "../core/api/locker.js";
import { optionNames, rejectUnknownOptions } from "../core/errors/validate.js";
import type { Logger } from "../core/options/locker.js";
import { loadConfig, LOAD_CONFIG_NAMES, type LoadConfigOptions } from "./load-config.js";

/** Options for {@link openLocker}. They override environment variables, which override the file. */
export interface OpenLockerOptions extends LoadConfigOptions {
  /** Receives the locker's events, as in `createLocker`. Default: none. */
  readonly logger?: Logger | undefined;
}

const OPTIONS = optionNames<OpenLockerOptions>({ ...LOAD_CONFIG_NAMES, logger: true });

/**
 * Opens a locker that uses the backends configured in `QUORUM_LOCK_BACKENDS` or `quorum-lock.yaml`
 * (docs/reference/configuration.md). Its `close()` also closes the clients.
 *
 * It waits up to four seconds for the servers, and rejects with `DEPLOYMENT_MISMATCH` if they store other
 * settings, such as another `maxValidityMs`. Servers that are down or slower than that don't make it reject.
 *
 * It also rejects with `INVALID_CONFIG` if no backend is configured or a setting is invalid, with
 * `INVALID_OPTION`, or with `MISSING_PACKAGE` if a client library is not installed.
 *
 * @example
 * ```ts
 * import { openLocker } from "quorum-lock/config";
 *
 * const locker = await openLocker({ backends: ["memory:"] }); // without options, reads QUORUM_LOCK_BACKENDS
 * await locker.withLock("invoice:42", (lease) => console.log(lease.token));
 * await locker.close();
 * ```
 */
export async function openLocker(options: OpenLockerOptions = {}): Promise<Locker> {
  rejectUnknownOptions(options, OPTIONS, "the options of openLocker()");
  const { logger, ...configOptions } = options;
  // Applications often open their locker in the first request that needs it.
  return outsideCaller(async () => {
    const config = await loadConfig(configOptions);
    return openLockerOwning({ ...config.options, logger }, () => config.close());
  });
}
