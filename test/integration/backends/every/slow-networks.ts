/** Servers that are asleep, far away or silent. For real packet loss, DNS and TLS, see `../network/`. */
import { expect, type TestAPI } from "vitest";
import type { Locker } from "../../../../src/core/api/locker.js";
import type { Backend } from "../../../../src/core/store/backend.js";
import { initBackends } from "../../../support/init-servers.js";
import { eventually, IN_TIME_MS, timed, type Kit } from "../../../support/kit.js";
import type { RunningServer } from "../../../support/servers/running-server.js";
import type { TcpProxy } from "../../../support/servers/tcp-proxy.js";
import { freshKey } from "./kit.js";
import type { Address } from "./store.js";
import { tryWithDetails } from "../../../support/try-with-details.js";

export interface SlowSetup {
  readonly running: RunningServer;
}

export type Connect = (address: Omit<Address, "place">, after: Kit["after"]) => Backend;

const ASLEEP_MS = 3_000;
const CONNECT_TIMEOUT_MS = 3_000;
const DEFAULT_CONNECT_TIMEOUT_MS = 10_000;

export function itLocksOverSlowNetworks(
  serverTest: TestAPI<Kit & SlowSetup>,
  {
    connect,
    hasConnectTimeout = true,
  }: { readonly connect: Connect; readonly hasConnectTimeout?: boolean | undefined },
): void {
  const test = serverTest.extend<{ proxy: TcpProxy; lockerWith: (connectTimeoutMs?: number) => Locker }>({
    proxy: async ({ proxyTo, running }, use) => use(await proxyTo(running)),
    lockerWith: async ({ proxy, running, locker, after }, use) => {
      const address = { host: "127.0.0.1", port: proxy.port, dir: running.dir };
      await initBackends({ backends: [connect(address, after)] });
      await use((connectTimeoutMs) =>
        locker({ backends: [connect({ ...address, connectTimeoutMs }, after)] }),
      );
    },
  });

  test("that needs three seconds to wake up grants the first tryAcquire, and is not reported as failed", async ({
    proxy,
    lockerWith,
  }) => {
    await lockerWith().withLock(freshKey(), () => undefined);
    proxy.cut();
    const locker = lockerWith();
    const said: string[] = [];
    locker.on("backendError", ({ error }) => said.push(error.message));
    locker.on("warning", ({ message }) => message.startsWith("waiting") && said.push(message));
    setTimeout(() => proxy.heal(), ASLEEP_MS);

    expect(await locker.tryAcquire(freshKey())).toHaveProperty("token");
    expect(said).toEqual([expect.stringMatching(/^waiting to connect to .*: .* has not finished yet$/)]);
  });

  test("that is 200 ms away grants locks", async ({ proxy, lockerWith }) => {
    proxy.delayMs = 100;
    expect(await lockerWith().withLock(freshKey(), () => "granted")).toBe("granted");
  });

  test("that is 200 ms away grants a new locker a free key, however short its wait is", async ({
    proxy,
    lockerWith,
  }) => {
    proxy.delayMs = 100;
    expect(await lockerWith().withLock(freshKey(), { waitMs: 1 }, () => "granted")).toBe("granted");
  });

  test("that moves 150 ms away soon grants locks to short waits again", async ({ proxy, lockerWith }) => {
    const locker = lockerWith();
    await locker.withLock(freshKey(), () => undefined);
    proxy.delayMs = 75;
    await eventually("one gets its lock", () =>
      locker.withLock(freshKey(), { waitMs: 20 }, () => true).catch(() => false),
    );
  });

  test("that is silent fails a tryAcquire after the client's connect timeout, and names the step", async ({
    proxy,
    lockerWith,
  }) => {
    proxy.cut();
    const locker = lockerWith(CONNECT_TIMEOUT_MS);
    const timeoutMs = hasConnectTimeout ? CONNECT_TIMEOUT_MS : DEFAULT_CONNECT_TIMEOUT_MS;

    const first = await timed(locker.withLock(freshKey(), { waitMs: 0 }, () => undefined));
    expect(String(first.error)).toMatch(
      new RegExp(`gave up waiting for the handshake.* of ${timeoutMs / 1_000}s`),
    );
    expect(String(first.error)).not.toContain("may still execute");
    expect(first.ms).toBeGreaterThanOrEqual(timeoutMs - 300);
  });

  test("that is silent holds up no call beyond its signal", async ({ proxy, lockerWith }) => {
    proxy.cut();
    const locker = lockerWith(60_000);
    const [waited, aborted] = await Promise.all([
      timed(locker.acquire(freshKey(), { waitMs: 500, signal: AbortSignal.timeout(2_500) })),
      timed(tryWithDetails(locker, freshKey(), { signal: AbortSignal.timeout(1_500) })),
    ]);
    for (const { error } of [waited, aborted])
      expect(error, String(error)).toMatchObject({ code: "ABORTED" });
    expect(Math.max(waited.ms, aborted.ms)).toBeLessThan(IN_TIME_MS);

    await locker.close();
    proxy.heal();
    await eventually("all connections are closed", async () => proxy.connections === 0);
  });
}
