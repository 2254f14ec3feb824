/**
 * The conformance suite on a real server. The cases spend nearly all their time waiting, so many run at once,
 * each in its own namespace. A case that restarts the server gets its own server.
 */
import { performance } from "node:perf_hooks";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import type { Backend, BackendSession, Deployment } from "../../../../src/core/store/backend.js";
import { openSession } from "../../../../src/core/session/session.js";
import { readKey } from "../../../../src/testing/conformance/one-record.js";
import {
  conformanceCases,
  missingNeeds,
  type ConformanceCase,
  type ConformanceContext,
} from "../../../../src/testing/conformance.js";
import {
  checkDelayedExtension,
  DELAY_MS,
  EXTENSION_TTLS_MS,
} from "../../../../src/testing/conformance/delayed-extension-cases.js";
import { acquireCases } from "../../../../src/testing/conformance/acquire-cases.js";
import { expiryCases } from "../../../../src/testing/conformance/expiry-cases.js";
import { ownerCases } from "../../../../src/testing/conformance/owner-cases.js";
import { staleReleaseCases } from "../../../../src/testing/conformance/stale-release-cases.js";
import { tokenCases } from "../../../../src/testing/conformance/token-cases.js";
import { expectAnswersOfModel } from "../../../unit/testing/conformance/beside-model.js";
import type { Expiries } from "../../../unit/testing/conformance/expiries.js";
import { ALICE, dialed, eventually, grant, putInService, test as kitTest } from "../../../support/kit.js";
import { startTcpProxy, type TcpProxy } from "../../../support/servers/tcp-proxy.js";
import { addToSummary } from "../../../support/summary.js";
import { itReportsConflicts } from "./conflicts.js";
import { itCopesWithLoad, tagsOfLoad } from "./load.js";
import { expectReadRoundTrips, expectRoundTrips, stopHousekeeping } from "./round-trips.js";
import { testOnOwnServer, TO_INSPECT } from "./scene.js";
import { describeStore, freshPlace, start, storesOf, type Running, type Store } from "./store.js";

/** Ownership, expiry and tokens. `npm test` runs them on the stores with `isCore`. */
const CORE_CASES = [
  ...acquireCases,
  ...ownerCases,
  ...staleReleaseCases,
  ...expiryCases,
  // With memcached's coarse clock, the cases about retention take most of a minute.
  ...tokenCases.filter(({ name }) => !name.includes("retention")),
];

const RETENTION_MS = 3_600_000;

/**
 * Long enough that no lock or quarantine expires by accident on a busy machine. The clock skew is longer than
 * a case takes, so that the server doesn't clamp its proposals.
 */
const DEPLOYMENT: Deployment = {
  list: { id: "test", servers: ["a", "b", "c"], durable: 0, quorum: 2 },
  maxValidityMs: 60_000,
  clockSkewMs: 120_000,
  quarantineMs: 60_000,
  tokenRetentionMs: RETENTION_MS,
  restartGuard: "on",
};
/** For a busy machine. */
const TOLERANCE_MS = 400;
const AT_ONCE = 12;
const ALONE_AT_ONCE = 2;
const CASE_TIMEOUT_MS = 300_000;
const MODEL = { runs: 100, withinMs: 10_000 };

/**
 * Registers these cases. Those that the store cannot run are skipped with the reason. The result resolves to
 * their server once they have finished.
 */
function itPassesCases(store: Store, cases: readonly ConformanceCase[]): () => Promise<Running> {
  let shared: Running | undefined;
  const results = new Map<ConformanceCase, Promise<Result>>();

  // oxlint-disable-next-line no-empty-pattern -- vitest demands a pattern here
  beforeAll(async ({}, { tasks }) => {
    const server = (shared = await start(store));
    const { context, close } = await contextOn(store, server);
    const lacks = new Map(cases.map((each) => [each, missingNeeds(each, context)]));
    await close();
    const isAlone = ({ needs = [] }: ConformanceCase): boolean =>
      needs.includes("restart-kept") || (store.wipe === undefined && needs.includes("restart-lost"));
    const run = async (each: ConformanceCase): Promise<Result> => {
      const isUnheard = store.wakes === false && each.needs?.includes("wakes") === true;
      const needs = isUnheard ? ["wakes"] : (lacks.get(each) ?? []);
      if (needs.length > 0) return { lacks: needs.join(", ") };
      return runOn(store, each, isAlone(each) ? undefined : server).then(
        () => ({ passed: true }),
        (error: Error) => ({ error: error.stack ?? error.message }),
      );
    };
    // With `--testNamePattern`, the other cases aren't started.
    const due = cases.filter((each) => tasks.some(({ name, mode }) => name === each.name && mode !== "skip"));
    const lines = [due.filter((each) => !isAlone(each)), due.filter(isAlone)];
    for (const [line, width] of [
      [lines[0] ?? [], store.atOnce ?? AT_ONCE],
      [lines[1] ?? [], ALONE_AT_ONCE],
    ] as const) {
      const free = Array.from({ length: width }, () => Promise.resolve<unknown>(undefined));
      for (const [i, each] of line.entries()) {
        const result = (free[i % width] ?? Promise.resolve()).then(() => run(each));
        results.set(each, result);
        free[i % width] = result;
      }
    }
  });
  afterAll(async () => {
    await Promise.all(results.values());
    await shared?.stop();
  });

  for (const each of cases) {
    const tags = each.name.includes("many races") ? tagsOfLoad(store) : [];
    test(each.name, { tags, timeout: CASE_TIMEOUT_MS }, async ({ skip }) => {
      const result = await results.get(each);
      if (result !== undefined && "lacks" in result) skip(`needs ${result.lacks}`);
      if (result !== undefined && "error" in result) expect.fail(result.error);
      expect(result).toEqual({ passed: true });
    });
  }

  return async () => {
    await Promise.all(results.values());
    return shared ?? expect.fail("no server");
  };
}

/**
 * Registers the cases of `npm test`. Each kind needs a file of its own: in a shared process, the load on
 * etcd's driver stalls the event loop for so long that memcached's adapter takes its server for paused.
 */
export async function describeCoreCases(kind: string): Promise<void> {
  for (const store of (await storesOf([kind])).filter(({ isCore }) => isCore === true)) {
    await describeStore(store, "conformance", () => {
      // These come first, so that they run while the cases wait for their locks to expire.
      const testOnStore = testOnOwnServer(store);
      itReportsConflicts(testOnStore, store);
      if (store.uptimeAtLeastMs !== undefined) itReportsUptime(store, store.uptimeAtLeastMs);
      itPassesCases(store, CORE_CASES);
    });
  }
}

/**
 * With an uptime that is too high, the first lock could skip its quarantine while a lease from before the
 * restart is valid.
 */
function itReportsUptime(kind: Store, uptimeAtLeastMs: (server: Running) => Promise<number>): void {
  kitTest("reports the lowest uptime that the server's statistics allow", async ({ after }) => {
    const server = await start(kind);
    after(() => server.stop());
    const { port, dir } = server;
    const store = kind.connect({ host: "127.0.0.1", port, dir, place: freshPlace() }, after).open(DEPLOYMENT);
    after(() => store.close());
    await eventually("the server has an uptime", async () => (await uptimeAtLeastMs(server)) > 0);

    const earlierMs = await uptimeAtLeastMs(server);
    const { intactMs } = await store.read([], TO_INSPECT);
    expect(intactMs).toBeLessThanOrEqual(await uptimeAtLeastMs(server));
    expect(intactMs).toBeGreaterThanOrEqual(earlierMs);
  });
}

/** Registers every case that `npm test` leaves out, and a comparison with the model. */
export function itConforms(store: Store): void {
  const cases = conformanceCases.filter((each) => store.isCore !== true || !CORE_CASES.includes(each));
  const idleServer = itPassesCases(store, cases);

  test("gets the same answers to random operations as the model", { tags: ["nightly"] }, async () => {
    const server = await idleServer();
    await expectAnswersOfModel({ setUp: () => contextOn(store, server, 0), ...MODEL });
  });

  test.skipIf(store.server === undefined).for(["known", "new"] as const)(
    "releases a lock in one round trip, and acquires a %s key in as many as it declares",
    async (keys) => {
      const server = await idleServer();
      stopHousekeeping();
      const proxy = await startTcpProxy({ targetPort: server.port });
      const { backend, context, close } = await contextOn(store, { ...server, port: proxy.port });
      try {
        const acquire = backend.capabilities.acquireRoundTrips;
        expect(acquire).toBeLessThanOrEqual(2);
        await expectRoundTrips(await context.open(), proxy, { acquire, release: 1 }, keys);
      } finally {
        await close();
        await proxy.close();
      }
    },
  );

  test.skipIf(store.server === undefined)("says whether a key is locked in one round trip", async () => {
    const server = await idleServer();
    stopHousekeeping();
    const proxy = await startTcpProxy({ targetPort: server.port });
    const { backend, close } = await contextOn(store, { ...server, port: proxy.port });
    try {
      await expectReadRoundTrips(backend, proxy);
    } finally {
      await close();
      await proxy.close();
    }
  });

  test.skipIf(store.server === undefined)(
    "keeps a lock for as long as its lease, whichever request or reply of an extension is delayed",
    async () => {
      await delayEachRequestOfExtension(store, await idleServer());
    },
  );

  test("writes the metadata record only to the server that was read", async ({ skip }) => {
    const { backend, context, close } = await contextOn(store, await idleServer());
    const own = backend.open(DEPLOYMENT);
    try {
      await putInService(await context.open());
      const { metadata, origin } = await own.read([], { mayLockForMs: undefined });
      if (origin === "") return skip("its records name no server");

      const swapFor = (read: string) => own.swapMetadata(metadata?.value ?? "", metadata?.version, read);
      expect([await swapFor("another"), await swapFor(origin)]).toEqual(["conflict", "written"]);
    } finally {
      await own.close();
      await close();
    }
  });

  if (store.only === undefined && store.takesLoad !== false) {
    itCopesWithLoad(store, idleServer);
  }

  test("purges counters after their retention, but keeps locks and newer counters", async ({ skip }) => {
    const { backend, context, close } = await contextOn(store, await idleServer());
    const own = backend.open(DEPLOYMENT);
    try {
      if (own.purge === undefined) return skip("it deletes old records by other means");
      const [opened, patient] = [
        await context.open(),
        await context.open({ tokenRetentionMs: 30 * RETENTION_MS }),
      ];
      await putInService(opened);
      const old = Array.from({ length: 20 }, (_, i) => `old-${i}`);
      for (const key of [...old, "young"]) {
        const session = key === "young" ? patient : opened;
        await grant(session, key);
        // One lock is abandoned, and has expired by the time its record is purged.
        if (key !== old[0]) await session.release(key, ALICE);
      }
      const { now } = await own.read([], { mayLockForMs: undefined });
      const left = async (afterMs: number): Promise<readonly string[]> => {
        const then = { atLeastMs: now.atMostMs + afterMs, atMostMs: now.atMostMs + afterMs };
        // Some stores only scan a part of their keys on each purge.
        for (let i = 0; i < 256; i++) await own.purge?.(then);
        const remaining = [...old, "young"].map(async (key) => {
          const { key: record } = await readKey(own, key, { mayLockForMs: undefined, readOnly: true });
          return record === undefined ? [] : [key];
        });
        return (await Promise.all(remaining)).flat();
      };
      expect(await left(0)).toEqual([...old, "young"]);
      expect(await left(2 * RETENTION_MS)).toEqual(["young"]);
      expect((await opened.status()).kind).toBe("in-service");
    } finally {
      await own.close();
      await close();
    }
  });
}

/** The suite's own case delays a store's methods, but one method may send several requests. */
async function delayEachRequestOfExtension(store: Store, server: Running): Promise<void> {
  const connect = async () => {
    const proxy = await startTcpProxy({ targetPort: server.port });
    const { context, close } = await contextOn(store, { ...server, port: proxy.port });
    onTestFinished(() => close().finally(() => proxy.close()));
    const session = await context.open();
    await putInService(session);
    // The first extension may also have to send a script, or prepare a statement.
    await requestsOfExtension(session, proxy);
    return { proxy, context, session };
  };

  const first = await connect();
  const requests = await requestsOfExtension(first.session, first.proxy);
  expect(requests).toBeGreaterThan(0);

  // The trials mostly wait, so they run side by side, each on a connection of its own.
  const trials: (() => Promise<void>)[] = [];
  for (let skipped = 0; skipped < requests; skipped++) {
    for (const direction of ["to-server", "to-client"] as const) {
      for (const ttlMs of EXTENSION_TTLS_MS) {
        const { proxy, context, session } = await connect();
        const delay = (): void => {
          void proxy.cutAtRequest(skipped, direction);
          // This also cancels the cut if the extension needs fewer requests than the one that was counted.
          setTimeout(() => proxy.heal(), DELAY_MS);
        };
        trials.push(() => checkDelayedExtension(context, { session, ttlMs, delay }));
      }
    }
  }
  await Promise.all(trials.map((run) => run()));
}

async function requestsOfExtension(session: BackendSession, proxy: TcpProxy): Promise<number> {
  const key = `key-${++made}`;
  const token = await grant(session, key);
  const before = proxy.requests;
  await session.extend({ key, owner: ALICE, token, ttlMs: DEPLOYMENT.maxValidityMs, mayHeal: false });
  return proxy.requests - before;
}

/** An error is kept as text, since the test awaits it later. */
type Result = { readonly passed: true } | { readonly lacks: string } | { readonly error: string };

async function runOn(store: Store, each: ConformanceCase, shared: Running | undefined): Promise<void> {
  const server = shared ?? (await start(store));
  const { context, close } = await contextOn(store, server);
  try {
    await each.run(context);
  } finally {
    await close();
    if (server !== shared) await server.stop();
  }
}

let made = 0;

/** A context in a new namespace. Closing it closes everything that it opened. */
async function contextOn(
  store: Store,
  server: Running,
  toleranceMs = TOLERANCE_MS,
): Promise<{
  readonly backend: Backend;
  readonly context: ConformanceContext;
  readonly expiries: Expiries | undefined;
  readonly close: () => Promise<void>;
}> {
  const place = freshPlace();
  const closes: (() => unknown)[] = [];
  const address = { host: "127.0.0.1", port: server.port, dir: server.dir, place };
  const backend = store.connect(address, (close) => closes.push(close));
  const sessions: BackendSession[] = [];
  let lastProposal = BigInt(Date.now()) * 1000n;
  const context: ConformanceContext = {
    backend,
    capabilities: backend.capabilities,
    deployment: DEPLOYMENT,
    toleranceMs,
    clampsProposals: store.clampsProposals ?? true,
    restart: {
      lost: async () => void (await (store.wipe?.(server, place) ?? server.restart("lost"))),
      kept: server.keepsData ? () => server.restart("kept") : undefined,
    },
    async open(overrides = {}) {
      const session = openSession(backend, { ...DEPLOYMENT, ...overrides });
      sessions.push(session);
      await dialed(session);
      return session;
    },
    freshKey: () => `key-${++made}`,
    proposal: () => ++lastProposal,
    nowMs: () => performance.now(),
    waitMs: (ms) => sleep(ms),
    onRepeat: (name, reason) =>
      addToSummary("repeated", `${store.server ?? backend.kind}: ${name}: ${reason}`),
  };
  return {
    backend,
    context,
    expiries: store.expiries && {
      ...store.expiries,
      leftMs: (key) => store.expiries?.leftMs(address, key),
    },
    async close() {
      await Promise.all(sessions.map((session) => session.close()));
      for (const close of closes.toReversed()) await close();
    },
  };
}
