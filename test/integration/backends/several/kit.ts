/** Lockers on several real servers. A short `maxValidityMs` shortens the quarantine, and nothing else. */
import { expect } from "vitest";
import type { ServerName } from "../../../../scripts/servers.mjs";
import { loadConfig } from "../../../../src/config/index.js";
import type { Kit } from "../../../support/kit.js";
import { startServer, type RunningServer } from "../../../support/servers/start-server.js";

export const SETTINGS = { maxValidityMs: 6_000, clockSkewMs: 100 } as const;
export const MIXED = ["redis-7", "etcd-3.5", "memcached-1.6.38"] as const;

type Settings = Partial<typeof SETTINGS>;
type Fixtures = Pick<Kit, "after" | "locker">;

export async function startAll(
  names: readonly ServerName[],
  after: Kit["after"],
  args: readonly string[] = [],
): Promise<RunningServer[]> {
  const servers = await Promise.all(names.map((name) => startServer(name, { args })));
  after(() => Promise.all(servers.map((server) => server.stop())));
  return servers;
}

export async function lockerOn(
  servers: readonly { readonly url: string }[],
  { after, locker }: Fixtures,
  settings: Settings = SETTINGS,
) {
  const config = await loadConfig({ file: false, env: {}, backends: servers.map(({ url }) => url) });
  after(() => config.close());
  const opened = locker({ ...config.options, ...settings });
  const warnings: string[] = [];
  opened.on("warning", ({ code, message }) => warnings.push(`${code}: ${message}`));
  return { locker: opened, warnings };
}

/** Ten replicas start at once. `tryAcquire` would reject if any of them met a quarantine. */
export async function expectPromptFirstLocks(
  servers: readonly RunningServer[],
  fixtures: Fixtures,
  settings?: Settings,
): Promise<void> {
  const replicas = await Promise.all(Array.from({ length: 10 }, () => lockerOn(servers, fixtures, settings)));
  const leases = await Promise.all(replicas.map(({ locker }, i) => locker.tryAcquire(`job-${i}`)));
  expect(leases).not.toContain(undefined);
}
