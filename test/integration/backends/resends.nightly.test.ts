/**
 * No request is ever resent on another connection. Safety depends on that: a restarted memcached hands out
 * the same CAS ids again, so a compare-and-swap that reached it could match another client's write. The
 * clients in `./kinds` retry as much as their drivers allow.
 */
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { describe, expect, vi } from "vitest";
import type { BackendSession } from "../../../src/core/store/backend.js";
import { acquire, ALICE, grant, proposal, timed } from "../../support/kit.js";
import type { Direction } from "../../support/servers/tcp-proxy.js";
import { MAX_ANSWERS, ready, testOf, unavailable } from "./every/kit.js";
import { chosenStores, describeStore } from "./every/store.js";

// If the cut hit a sweep between an operation's read and its write, that write would rightly be sent on a new
// connection, for the first time.
vi.mock("../../../src/backends/shared/sweeper.js", () => ({ createSweeper: () => () => undefined }));

/** The drivers of these stores own their sockets, or could reconnect by themselves. */
const KINDS = new Set(["redis", "etcd", "memcached", "postgres", "mysql"]);
/** Longer than any of those drivers pauses before its first retry. */
const RETRY_DELAY_MS = 300;
const LONG = { ttlMs: 60_000 };

interface Operation {
  readonly needsLock: boolean;
  readonly send: (session: BackendSession, key: string) => Promise<unknown>;
}

const OPERATIONS: Readonly<Record<string, Operation>> = {
  "an acquire": { needsLock: false, send: (session, key) => acquire(session, key, LONG) },
  "an extension": {
    needsLock: true,
    send: (session, key) => session.extend({ key, owner: ALICE, ...LONG, token: proposal(), mayHeal: true }),
  },
  "a release": { needsLock: true, send: (session, key) => session.release(key, ALICE) },
};

const LOSSES: Readonly<Record<string, Direction>> = { request: "to-server", reply: "to-client" };

const CASES = Object.entries(OPERATIONS).flatMap(([name, operation]) =>
  Object.entries(LOSSES).flatMap(([lost, direction]) =>
    [false, true].map((restarts) => ({ name, ...operation, lost, direction, restarts })),
  ),
);

const seen = new Set<string>();
for (const store of await chosenStores()) {
  // Each client is tried on one server.
  const isRepeated = store.only === "the server" || (store.only === undefined && seen.has(store.kind));
  if (!KINDS.has(store.kind) || isRepeated) continue;
  seen.add(store.kind);

  await describeStore(store, "faults", () =>
    describe("at each step,", () => {
      const test = testOf(store);

      test.for(CASES)(
        "$name fails and isn't resent if its $lost is lost with the connection (restart: $restarts)",
        async ({ needsLock, send, direction, restarts }, { running, behindProxy: { proxy, session } }) => {
          let hasSeenKey = false;
          for (let step = 0; step < MAX_ANSWERS; step++) {
            const key = randomUUID();
            const spellings = [key, Buffer.from(key).toString("hex")];
            const carriesKey = (): boolean => spellings.some((text) => proxy.sent().includes(text));
            if (needsLock) await grant(session, key, LONG);

            proxy.record();
            const cut = proxy.cutAtRequest(step, direction).then(() => "cut");
            const outcome = timed(send(session, key));
            const isCut = (await Promise.race([cut, outcome])) === "cut";
            hasSeenKey ||= carriesKey();
            if (!isCut) return expect(step > 0 && hasSeenKey, "the proxy has seen the operation").toBe(true);

            // The server is back before the client learns of the loss, so a resend would get through.
            if (restarts) {
              proxy.cut();
              await running.restart("kept");
            }
            proxy.drop();
            proxy.heal();
            proxy.record();

            const { error } = await outcome;
            await ready(session);
            await sleep(RETRY_DELAY_MS);
            expect(carriesKey(), `step ${step} was sent on a new connection`).toBe(false);
            // The cut may have hit a request in the background, after the operation's last one.
            if (error !== undefined) unavailable(error);
          }
          expect.fail("the operation has too many steps");
        },
      );
    }),
  );
}
