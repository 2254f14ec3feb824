/**
 * Many locks at once. `unit/core/session/batches.test.ts` counts the requests of a whole locker, in virtual
 * time.
 */
import { expect } from "vitest";
import type { Backend, Locker } from "../../../../src/index.js";
import { initBackends } from "../../../support/init-servers.js";
import { ALICE, grant, putInService, test, type Kit } from "../../../support/kit.js";
import { stopHousekeeping } from "./round-trips.js";
import { freshPlace, type After, type Running, type Store } from "./store.js";

const BURST = 1_000;
const AT_ONCE = 32;
const WAVES = 20;
/**
 * A read and two writes, and a margin for the driver's own requests. Without batches, a wave would take 96.
 */
const MAX_REQUESTS_PER_WAVE = 4;

const keys = (prefix: string, length: number): readonly string[] =>
  Array.from({ length }, (_, i) => `${prefix}-${i}`);

/** Most servers take too long for these by day. */
export function tagsOfLoad({ runs, isCore }: Store): string[] {
  return runs === "day" || isCore === true ? [] : ["nightly"];
}

/** `server` resolves when the server is free for these tests. */
export function itCopesWithLoad(store: Store, server: () => Promise<Running>): void {
  async function connect(after: After, proxy?: { readonly port: number }): Promise<Backend> {
    const running = await server();
    const place = freshPlace();
    return store.connect(
      { host: "127.0.0.1", port: (proxy ?? running).port, dir: running.dir, place },
      after,
    );
  }

  async function open(kit: Pick<Kit, "after" | "locker">): Promise<Locker> {
    const backends = [await connect(kit.after)];
    await initBackends({ backends });
    const locker = kit.locker({ backends });
    locker.on("warning", () => undefined);
    return locker;
  }

  test(
    "grants 1,000 concurrent acquires of free keys, beginning with its first request",
    { tags: tagsOfLoad(store) },
    async ({ after, locker: make }) => {
      const locker = await open({ after, locker: make });
      const leases = await Promise.all(keys("key", BURST).map((key) => locker.acquire(key)));
      expect(new Set(leases.map(({ key }) => key)).size).toBe(BURST);
      await Promise.all(leases.map((lease) => lease.release()));
    },
  );

  if (store.sharesRequests !== true) return;

  // The operations of a step start in the same turn, and a session never polls. So a slow host can't split a
  // batch.
  test("shares its requests among 32 concurrent locks", async ({ after, proxyTo, session: make }) => {
    const proxy = await proxyTo(await server());
    stopHousekeeping();
    const session = make(await connect(after, proxy));
    const runWave = async (name: string): Promise<void> => {
      await Promise.all(keys(name, AT_ONCE).map((key) => grant(session, key)));
      await Promise.all(keys(name, AT_ONCE).map((key) => session.release(key, ALICE)));
    };
    await putInService(session);
    await runWave("warm-up");

    const before = proxy.requests;
    for (const name of keys("wave", WAVES)) await runWave(name);
    expect(proxy.requests - before).toBeLessThanOrEqual(WAVES * MAX_REQUESTS_PER_WAVE);
  });
}
