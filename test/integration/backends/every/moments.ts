/**
 * What other clients do in the middle of a request. An adapter that reads and then writes must notice it.
 * Each case runs once for every server response after which it can happen.
 */
import { expect, type TestAPI } from "vitest";
import type { BackendSession } from "../../../../src/core/store/backend.js";
import { acquire, ALICE, BOB, grant, proposal, putInService, timed } from "../../../support/kit.js";
import type { RunningServer } from "../../../support/servers/running-server.js";
import type { TcpProxy } from "../../../support/servers/tcp-proxy.js";
import { MAX_ANSWERS, FIRST_PLACES, freshKey, PLACE, ready, recovers, unavailable, type Kit } from "./kit.js";
import type { Store } from "./store.js";

/** How long to wait for a reply after the cut, since the server may already have the whole request. */
const LAST_ANSWER_MS = 50;
/**
 * How often one moment is repeated. If the interruption takes more than a second, the adapter dials a backup
 * connection, which may win and so fail the request. That says nothing about the moment that we wanted to
 * test.
 */
const MAX_LATE = 10;

const sleep = (ms: number): Promise<undefined> =>
  new Promise((resolve) => setTimeout(() => resolve(undefined), ms));

interface Scene<T> {
  readonly proxy: TcpProxy;
  /** The session behind the proxy. */
  readonly session: BackendSession;
  readonly before?: (key: string) => Promise<unknown>;
  readonly ask: (key: string) => Promise<T>;
  readonly meanwhile: (key: string) => Promise<unknown>;
  readonly check: (outcome: T, key: string) => Promise<void>;
}

/** Runs the scenario with the interruption after the first response, then after the second, and so on. */
async function atEveryMoment<T>({ proxy, session, before, ask, meanwhile, check }: Scene<T>): Promise<void> {
  let late = 0;
  for (let answers = 0; answers < MAX_ANSWERS; answers++) {
    const key = freshKey();
    await before?.(key);
    const cut = proxy.cutAfter(answers);
    const asked = timed(ask(key));
    const isPending = async (): Promise<boolean> =>
      (await Promise.race([asked, cut.then(() => sleep(LAST_ANSWER_MS))])) === undefined;

    let isInterrupted = await isPending();
    if (isInterrupted) {
      await meanwhile(key);
      // A slow server may have had the whole request before the cut, and so have executed it first. Its reply
      // then arrives although nothing more can be sent.
      isInterrupted = await isPending();
    }
    proxy.heal();
    const { value, error } = await asked;

    if (value === undefined) {
      unavailable(error);
      if (++late > MAX_LATE) throw error;
      // Otherwise the next cut would interrupt the login instead of the request.
      await recovers(session);
      answers--;
      continue;
    }
    if (!isInterrupted) return;
    await check(value, key);
    late = 0;
  }
}

export function itIsSafeInTheMiddle(test: TestAPI<Kit>, store: Store): void {
  test("a client that dies at its first use leaves a store that others can use", async ({
    running,
    behindProxy: { proxy },
    connect,
  }) => {
    for (const [answers, place] of FIRST_PLACES.entries()) {
      const dying = connect(proxy.port, place);
      const cut = proxy.cutAfter(answers);
      const asked = timed(dying.status());
      const isOver = await Promise.race([asked, cut.then(() => sleep(LAST_ANSWER_MS))]);
      proxy.drop();
      await dying.close();
      proxy.heal();
      if (isOver !== undefined) return;
      await asked;
      await ready(connect(running.port, place));
    }
  });

  const quarantine = (session: BackendSession): Promise<void> => session.quarantine();

  test("an acquire by another client is noticed", async ({ direct, behindProxy: { proxy, session } }) => {
    let theirs: string | undefined;
    await atEveryMoment({
      proxy,
      session,
      ask: (key) => acquire(session, key),
      meanwhile: async (key) => {
        theirs = (await acquire(direct, key, { owner: BOB })).kind;
      },
      check: async ({ kind }) => expect([kind, theirs].sort()).toEqual(["granted", "held"]),
    });
  });

  const { wipe } = store;
  const wiped = async (running: RunningServer, direct: BackendSession): Promise<void> => {
    await wipe?.(running, PLACE);
    await direct.status();
  };
  const use = async (direct: BackendSession, key: string): Promise<void> => {
    await grant(direct, key);
    await direct.release(key, ALICE);
  };

  /** Each starts a new incarnation. The last one also recreates the key's record. */
  const ends: Readonly<
    Record<string, (direct: BackendSession, running: RunningServer, key: string) => Promise<void>>
  > = {
    "a manual quarantine": quarantine,
    ...(wipe && {
      "a wipe": (direct, running) => wiped(running, direct),
      "a wipe with new use of the key": async (direct, running, key) => {
        await wiped(running, direct);
        await putInService(direct);
        await use(direct, key);
        await quarantine(direct);
      },
    }),
  };
  // A key with a counter has a record already, which a wrong write may find unchanged.
  const cases = Object.keys(ends).flatMap((event) =>
    (["a grant", "an extension that would re-create the lock"] as const).flatMap((what) =>
      (["new", "known"] as const).map((which) => [event, what, which] as const),
    ),
  );
  test.for(cases)(
    "%s stops %s of a %s key",
    async ([event, what, which], { running, direct, behindProxy: { proxy, session } }) => {
      await atEveryMoment<{ readonly kind: string }>({
        proxy,
        session,
        before: async (key) => {
          await putInService(direct);
          if (which === "known") await use(direct, key);
        },
        ask: (key) =>
          what === "a grant"
            ? acquire(session, key)
            : session.extend({ key, owner: ALICE, ttlMs: 1_500, token: proposal(), mayHeal: true }),
        meanwhile: async (key) => ends[event]?.(direct, running, key),
        check: async ({ kind }, key) => {
          expect(kind).toBe(event === "a wipe" ? "blank" : "quarantined");
          expect((await direct.inspect(key)).lock).toBeUndefined();
        },
      });
    },
  );

  // Not for a grant: Redis decides that in one script, which only looks for evictions once a second.
  test.skipIf(store.evict === undefined).for(["new", "known"] as const)(
    "the eviction of a rival's lock stops an extension that would re-create the lock of a %s key",
    async (which, { running, direct, behindProxy: { proxy, session } }) => {
      await atEveryMoment({
        proxy,
        session,
        before: async (key) => {
          await putInService(direct);
          if (which === "known") await use(direct, key);
        },
        ask: (key) => session.extend({ key, owner: ALICE, ttlMs: 1_500, token: proposal(), mayHeal: true }),
        // No request follows the eviction, so the metadata record stays as it was.
        meanwhile: async (key) => {
          await acquire(direct, key, { owner: BOB });
          await store.evict?.(running, PLACE, key);
        },
        check: async ({ kind }, key) => {
          expect(kind).toBe("quarantined");
          expect((await direct.inspect(key)).lock).toBeUndefined();
        },
      });
    },
  );

  test.skipIf(wipe === undefined)(
    "a release does not remove a lock that was granted after a wipe",
    async ({ running, direct, behindProxy: { proxy, session } }) => {
      await atEveryMoment({
        proxy,
        session,
        before: async (key) => {
          await putInService(direct);
          await grant(direct, key);
        },
        ask: (key) => session.release(key, ALICE),
        meanwhile: async (key) => {
          await wiped(running, direct);
          await putInService(direct);
          await grant(direct, key, { owner: BOB, ttlMs: 60_000 });
        },
        check: async (_, key) => expect((await direct.inspect(key)).lock?.owner).toBe(BOB),
      });
    },
  );

  test("a manual quarantine does not stop a release", async ({ direct, behindProxy: { proxy, session } }) => {
    await atEveryMoment({
      proxy,
      session,
      before: async (key) => {
        await putInService(direct);
        await grant(direct, key, { ttlMs: 60_000 });
      },
      ask: (key) => session.release(key, ALICE),
      meanwhile: () => quarantine(direct),
      check: async (reply, key) => {
        expect(reply).toBe("released");
        expect((await direct.inspect(key)).lock).toBeUndefined();
      },
    });
  });
}
