/**
 * What `quorum-lock init` does for a user. The servers of a test have just started, so on Redis and memcached
 * its first lock would otherwise wait for a whole quarantine.
 */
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

/** Leaves backends alone that are all durable, or not all blank. Their first lock is the test's own. */
export async function initBackends(options: LockerOptions): Promise<void> {
  if (options.backends.every(({ capabilities }) => capabilities.durable)) return;

  await using locker = createLocker(options);
  const health = await locker.admin.checkHealth();
  const areBlank = health.every(({ status }) => status.kind === "reply" && status.reply.kind === "blank");
  if (areBlank) await locker.admin.bootstrap();
}
