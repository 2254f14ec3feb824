/**
 * What `quorum-lock init` does for a user. The servers of a test have just started, so on Redis and memcached
 * its first lock would otherwise wait for a whole quarantine.
 */
import { isNew } from "../../src/core/admin/check-health.js";
import { createLocker } from "../../src/core/api/create-locker.js";
import { loadConfig } from "../../src/config/index.js";
import type { LockerOptions } from "../../src/core/options/locker.js";

type Settings = Pick<LockerOptions, "maxValidityMs" | "clockSkewMs">;

/** `settings` must be those of the test's clients. */
export async function initServers(
  servers: readonly (string | { readonly url: string })[],
  settings: Settings = {},
): Promise<void> {
  const backends = servers.map((server) => (typeof server === "string" ? server : server.url));
  const config = await loadConfig({ file: false, env: {}, backends });
  await initBackends({ ...config.options, ...settings }).finally(() => config.close());
}

/** Leaves backends alone that are all durable, or not all new, so that their first lock is the test's own. */
export async function initBackends({ backends, ...settings }: LockerOptions): Promise<void> {
  if (backends.every(({ capabilities }) => capabilities.durable)) return;

  // Nobody can hold a lock yet, so the bootstrap pause is skipped too, as it is for stores inside this
  // process.
  const withoutPause = backends.map((backend) => ({
    ...backend,
    // It isn't always enumerable.
    client: backend.client,
    capabilities: { ...backend.capabilities, inProcess: true },
  }));
  await using locker = createLocker({ ...settings, backends: withoutPause });
  if ((await locker.admin.checkHealth()).every(isNew)) await locker.admin.bootstrap();
}
