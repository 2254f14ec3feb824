/** Connections that break, as behind load balancers and firewalls. */
import { expect, type TestAPI } from "vitest";
import type { BackendSession } from "../../../../src/core/store/backend.js";
import { acquire, eventually, expectFault, grant, IN_TIME_MS, timed } from "../../../support/kit.js";
import { freePort } from "../../../support/servers/free-port.js";
import { signsOfLife } from "../../../support/servers/signs-of-life.js";
import { attempt, expectClean, freshKey, recovers, unavailable } from "./kit.js";
import type { Kit } from "./kit.js";
import type { Store } from "./store.js";

/** Lost connections are noticed before the next request, while it is sent, or after it. */
const NOTICED_AFTER_MS = [0, 1, 30];
/** The Redis adapter treats a connection that breaks sooner as a failed attempt to connect. */
const WORKED_MS = 250;

const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

/** As many connections as the adapter opens when it is busy. */
async function crowd(session: BackendSession): Promise<void> {
  await Promise.all(Array.from({ length: 8 }, (_, i) => session.inspect(`crowd-${i}`)));
}

export function itSurvivesBrokenConnections(test: TestAPI<Kit>, { repeatsRefusedDials }: Store): void {
  test("that was dropped is replaced by the second request at the latest", async ({
    behindProxy: { proxy, session },
  }) => {
    for (const ms of NOTICED_AFTER_MS) {
      await crowd(session);
      await sleep(WORKED_MS);
      proxy.drop();
      // Without a turn of the event loop, as after a job that has blocked it, no socket has noticed.
      if (ms > 0) await sleep(ms);
      const first = await attempt(session);
      if (first.fault !== undefined) await grant(session, freshKey());
      await expectClean(session, [first]);
    }
  });

  test("that is refused is dialed only a few times a second, however many requests need it", async ({
    behindProxy: { proxy, session },
  }) => {
    const { targetPort } = proxy;
    proxy.targetPort = await freePort();
    proxy.drop();
    const dialsDuring = async (ms: number): Promise<number> => {
      const [before, until] = [proxy.dials, performance.now() + ms];
      for (; performance.now() < until; await sleep(5)) void timed(acquire(session, freshKey()));
      return proxy.dials - before;
    };
    // The first pauses are shorter.
    await dialsDuring(500);
    expect(await dialsDuring(2_000)).toBeLessThanOrEqual(repeatsRefusedDials ? 2 * 12 : 12);

    proxy.targetPort = targetPort;
    await recovers(session);
  });

  test("that was silently dropped is replaced by the second request", async ({
    behindProxy: { proxy, session },
  }) => {
    await crowd(session);
    proxy.blackhole();
    await attempt(session);
    await grant(session, freshKey());
  });

  test("that a proxy accepts for a dead server: requests fail in time, and work once the server is back", async ({
    behindProxy: { proxy, session },
    connect,
  }) => {
    proxy.cut();
    proxy.drop();
    const fresh = connect(proxy.port);
    const asked = attempt(fresh);
    const attempts = [await attempt(session), await attempt(session), await attempt(session), await asked];
    expect(attempts.filter(({ fault }) => fault === undefined)).toEqual([]);
    proxy.heal();
    await Promise.all([recovers(session), recovers(fresh)]);
    await expectClean(session, attempts);
  });

  test.for(["both", "to-client", "to-server"] as const)(
    "that is half-open (%s) is abandoned in time, and replaced when the network is back",
    async (direction, { behindProxy: { proxy, session } }) => {
      proxy.cut(direction);
      const lost = await attempt(session);
      expect(lost.fault?.effect, "the request was sent").toBe("unknown");
      proxy.heal();
      await recovers(session);
      await expectClean(session, [lost]);
    },
  );

  test.for([0, 1, 2])(
    "that is abandoned after %i replies is reset, so that its request doesn't arrive when the network is back",
    async (answers, { behindProxy: { proxy, session }, direct }) => {
      void proxy.cutAfter(answers);
      const { key } = await attempt(session);
      const { lock: before } = await direct.inspect(key);
      proxy.heal();
      await recovers(session);
      expect((await session.inspect(key)).lock?.owner).toBe(before?.owner);
    },
  );

  test("that is reset in the middle of requests does not disturb later ones", async ({
    behindProxy: { proxy, session },
  }) => {
    for (const ms of [0, 1, 2, 5]) {
      const asked = Array.from({ length: 4 }, () => attempt(session));
      await sleep(ms);
      proxy.drop();
      const attempts = await Promise.all(asked);
      await recovers(session);
      await expectClean(session, attempts);
    }
  });

  test.runIf(process.platform === "linux")(
    "that is idle sends a keepalive at least every 30 seconds",
    async ({ behindProxy: { proxy, session } }) => {
      await crowd(session);
      // The last connection may still be logging in.
      await eventually("all are idle", async () => {
        const due = signsOfLife(proxy.port);
        return due.length > 0 && Math.max(...due) <= 30;
      });
    },
  );

  test("that is closed settles its requests in time, and rejects later ones", async ({
    behindProxy: { proxy, session },
  }) => {
    proxy.cut("to-client");
    const pending = timed(acquire(session, freshKey()));
    await sleep(20);
    expect((await timed(session.close())).ms).toBeLessThan(IN_TIME_MS);
    const { ms, error } = await pending;
    unavailable(error);
    expect(ms).toBeLessThan(IN_TIME_MS);
    await expectFault(acquire(session, freshKey()), "BACKEND_NOT_CONNECTED", /closed/);
  });
}
