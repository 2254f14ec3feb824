/**
 * Shared by tests of real servers: servers, clients and lockers that are closed after the test, and short
 * forms.
 */
import { openSession } from "../../src/core/session/session.js";
import { inspect } from "node:util";
import { Redis, type RedisOptions as IoredisOptions } from "ioredis";
import { afterAll, beforeAll, expect, test as plainTest } from "vitest";
import { redis, type RedisBackendOptions } from "../../src/backends/redis.js";
import type { AcquireReply, Backend, BackendSession, Deployment } from "../../src/core/store/backend.js";
import { membershipOf, toStored } from "../../src/core/protocol/membership.js";
import { quarantineMs } from "../../src/core/protocol/validity.js";
import { BackendError, type BackendErrorCode } from "../../src/core/errors/errors.js";
import { createLocker } from "../../src/core/api/create-locker.js";
import type { Locker } from "../../src/core/api/locker.js";
import type { LockerOptions } from "../../src/core/options/locker.js";
import { startRedis, startRedises, type RedisOptions, type RunningRedis } from "./servers/redis-server.js";
import type { RunningServer } from "./servers/running-server.js";
import { startTcpProxy, type TcpProxy } from "./servers/tcp-proxy.js";
import { waitUntil } from "./servers/wait-until.js";

/** ioredis has two types for this one, which exclude each other. */
type ClientOptions = Omit<IoredisOptions, "replyMapping">;

export interface Kit {
  /** Runs when the test is over, however it ends; the last one first. */
  readonly after: (close: () => unknown) => void;
  readonly server: (options?: RedisOptions) => Promise<RunningRedis>;
  readonly servers: (n: number, options?: Omit<RedisOptions, "port">) => Promise<RunningRedis[]>;
  readonly proxyTo: (server: { readonly port: number }) => Promise<TcpProxy>;
  /** A client as people make them: only port and host. */
  readonly client: (server: { readonly port: number }, options?: ClientOptions) => Redis;
  /** Of each session, unless it says otherwise. */
  readonly deployment: Deployment;
  /** A session on one server, by default as if it were one of three. */
  readonly session: (backend: Backend, deployment?: Partial<Deployment>) => BackendSession;
  /** A session in service on one server. */
  readonly inService: (server: { readonly port: number }, how?: InServiceOptions) => Promise<BackendSession>;
  readonly locker: (options: LockerOptions) => Locker;
}

interface InServiceOptions extends RedisBackendOptions {
  readonly client?: ClientOptions;
  readonly deployment?: Partial<Deployment>;
}

/** Sessions of the tests are one of three; quarantines last 3 s or so. */
export const DEPLOYMENT: Deployment = deploymentOf({ maxValidityMs: 20_000, clockSkewMs: 500 });

/** A fixture that starts servers, and stops them after the test. */
export function starting<A extends unknown[], S extends { stop(): unknown }>(
  start: (...args: A) => Promise<S>,
) {
  return async ({ after }: Pick<Kit, "after">, use: (made: (...args: A) => Promise<S>) => Promise<void>) => {
    await use(async (...args) => {
      const started = await start(...args);
      after(() => started.stop());
      return started;
    });
  };
}

/**
 * A fixture: one server for all tests of a file, which neither empty nor stop it, and the n-th place on it
 * for the n-th test.
 */
export function placeOn<T>(
  start: () => Promise<RunningServer>,
  place: (port: number, n: number) => T | Promise<T>,
) {
  let places = 0;
  let shared: Promise<RunningServer> | undefined;
  afterAll(async () => (await shared)?.stop());
  // oxlint-disable-next-line no-empty-pattern -- vitest demands a pattern here
  return async ({}: object, use: (made: T) => Promise<void>) => {
    shared ??= start();
    await use(await place((await shared).port, ++places));
  };
}

export const test = plainTest.extend<Kit>({
  deployment: DEPLOYMENT,
  // oxlint-disable-next-line no-empty-pattern -- vitest demands a pattern here
  after: async ({}, use) => {
    const closes: (() => unknown)[] = [];
    await use((close) => closes.push(close));
    for (const close of closes.toReversed()) await close();
  },
  server: starting(startRedis),
  servers: async ({ after }, use) => {
    await use(async (n, options) => {
      const started = await startRedises(n, options);
      for (const each of started) after(() => each.stop());
      return started;
    });
  },
  proxyTo: async ({ after }, use) => {
    await use(async (server) => {
      const proxy = await startTcpProxy({ targetPort: server.port });
      after(() => proxy.close());
      return proxy;
    });
  },
  client: async ({ after }, use) => {
    await use((server, options = {}) => {
      const client = new Redis({ host: "127.0.0.1", port: server.port, ...options });
      client.on("error", () => undefined);
      after(() => client.disconnect());
      return client;
    });
  },
  session: async ({ after, deployment: usual }, use) => {
    await use((backend, deployment = {}) => {
      const { maxValidityMs, clockSkewMs } = { ...usual, ...deployment };
      const session = openSession(backend, {
        ...deploymentOf({ maxValidityMs, clockSkewMs }),
        ...deployment,
      });
      after(() => session.close());
      return session;
    });
  },
  inService: async ({ client, session }, use) => {
    await use(async (server, { client: options = {}, deployment = {}, ...backend } = {}) => {
      const opened = session(redis(client(server, options), backend), deployment);
      await putInService(opened);
      return opened;
    });
  },
  locker: async ({ after }, use) => {
    await use((options) => {
      const locker = createLocker(options);
      after(() => locker.close());
      return locker;
    });
  },
});

/** No rejection in these tests may go unhandled, because it would crash a user's process. */
const unhandled: unknown[] = [];
const noteRejection = (reason: unknown): void => void unhandled.push(reason);
const warnings: Error[] = [];
const noteWarning = (warning: Error): void => void warnings.push(warning);
// If all tests of a file are skipped, neither hook runs.
beforeAll(() => {
  process.on("unhandledRejection", noteRejection);
  process.on("warning", noteWarning);
});
afterAll(() => {
  process.off("unhandledRejection", noteRejection);
  process.off("warning", noteWarning);
  expect(unhandled, "unhandled rejections").toEqual([]);
  expect(
    warnings.filter(({ name }) => name === "MaxListenersExceededWarning"),
    "listener leaks",
  ).toEqual([]);
});

export function deploymentOf(figures: {
  readonly maxValidityMs: number;
  readonly clockSkewMs: number;
}): Deployment {
  return {
    list: { id: "test", servers: ["a", "b", "c"], durable: 0, quorum: 2 },
    ...figures,
    quarantineMs: quarantineMs({ ...figures, driftPpm: 5_000, lateByMs: 2 }),
    tokenRetentionMs: 3_600_000,
    restartGuard: "on",
  };
}

export const ALICE = "a11ce000000000000000000000000001";
export const BOB = "b0b00000000000000000000000000002";

let lastProposal = 0n;

/** Strictly increasing microseconds of wall time. */
export function proposal(): bigint {
  const now = BigInt(Date.now()) * 1000n;
  lastProposal = now > lastProposal ? now : lastProposal + 1n;
  return lastProposal;
}

export function acquire(
  session: BackendSession,
  key: string,
  more: { readonly owner?: string; readonly ttlMs?: number; readonly proposal?: bigint } = {},
): Promise<AcquireReply> {
  return session.acquire({ key, owner: ALICE, ttlMs: 15_000, proposal: proposal(), ...more });
}

/** Acquires, and returns the fence; a refusal fails the test. */
export async function grant(
  session: BackendSession,
  key: string,
  more: { readonly owner?: string; readonly ttlMs?: number } = {},
): Promise<bigint> {
  const reply = await acquire(session, key, more);
  if (reply.kind !== "granted") throw new Error(`not granted but ${reply.kind}`);
  return reply.fence;
}

/** Resolves when the session's dial has ended. A request only waits for its first second. */
export async function dialed({ connectivity }: BackendSession): Promise<void> {
  connectivity?.connect();
  const state = connectivity?.state();
  if (state?.kind === "dialing") await state.ended;
}

/** Sets up the backend with the session's own membership, and without a quarantine. */
export async function putInService(
  session: BackendSession,
  deployment: Deployment = (session as unknown as { readonly deployment: Deployment }).deployment,
): Promise<void> {
  await dialed(session);
  const { kind, identity } = await session.status();
  const { incarnation, membership = toStored(membershipOf(deployment)) } = identity;
  if (kind !== "in-service")
    await session.writeMembership({ incarnation, membership, skipsQuarantine: true });
  expect((await session.status()).kind).toBe("in-service");
}

/** Fails unless it rejects with that code, names the backend and, where given, says why in those words. */
export async function expectFault(
  promise: Promise<unknown>,
  code: BackendErrorCode,
  words?: RegExp,
): Promise<BackendError> {
  const { error, value } = await timed(promise);
  if (error === undefined) throw new Error(`no error but ${inspect(value)}`);
  return checkFault(error, code, words);
}

/** As {@link expectFault}, for an error that is there already. */
export function checkFault(error: unknown, code: BackendErrorCode, words: RegExp = /./): BackendError {
  if (!(error instanceof BackendError)) throw new Error("not a BackendError", { cause: error });
  expect(`${error.code}: ${error.message}`).toMatch(new RegExp(`^${code}: backend ${error.backend}: `));
  expect(error.message).toMatch(words);
  return error;
}

/**
 * For what must not hang, or wait until a client gives up by its own rules. No busy machine needs as long,
 * and most clients wait longer.
 */
export const IN_TIME_MS = 20_000;

/** Resolves when `ask` resolves (to true, if to a boolean). Returns after how many ms. */
export async function eventually(what: string, ask: () => Promise<unknown>): Promise<number> {
  const from = performance.now();
  await waitUntil({ what, timeoutMs: 2 * IN_TIME_MS }, async () => (await ask()) !== false);
  return performance.now() - from;
}

/**
 * Repeats a request until it fails with that code. The fault is then checked once, as by {@link expectFault}.
 */
export async function eventualFault(
  ask: () => Promise<unknown>,
  code: BackendErrorCode,
  words?: RegExp,
): Promise<BackendError> {
  let error: unknown;
  await waitUntil({ what: code, timeoutMs: 2 * IN_TIME_MS, detail: () => inspect(error) }, async () => {
    ({ error } = await timed(ask()));
    return error instanceof BackendError && error.code === code;
  });
  return checkFault(error, code, words);
}

/** The settled outcome, and after how long. */
export async function timed<T>(
  promise: Promise<T>,
): Promise<{ readonly ms: number; readonly error?: unknown; readonly value?: T }> {
  const from = performance.now();
  try {
    const value = await promise;
    return { ms: performance.now() - from, value };
  } catch (error) {
    return { ms: performance.now() - from, error };
  }
}

export function median(figures: readonly number[]): number {
  const sorted = [...figures].sort((a, b) => a - b);
  return sorted[Math.floor(sorted.length / 2)] ?? Number.NaN;
}

/** Printed with the test's result; the figures of the docs come from here. */
export function figure(what: string, value: string): void {
  process.stdout.write(`figure: ${what}: ${value}\n`);
}

/**
 * Fails unless old counters go, and locks and the metadata record stay. The session keeps counters briefly.
 */
export async function expectCountersDeleted(
  store: string,
  session: BackendSession,
  rows: () => Promise<readonly unknown[]>,
): Promise<void> {
  await grant(session, "live", { ttlMs: 60_000 });
  for (let i = 0; i < 600; i++) {
    await grant(session, `old-${i}`);
    await session.release(`old-${i}`, ALICE);
  }
  const ms = await eventually("only the lock and the metadata record are left", async () => {
    // Any traffic will do, if it leaves no row behind.
    await session.release("nobody's", BOB);
    return (await rows()).length === 2;
  });
  figure(`${store}: 600 old counters deleted behind the traffic`, `${ms.toFixed(0)} ms`);
  expect((await session.inspect("live")).lock?.owner).toBe(ALICE);
  expect((await session.status()).kind).toBe("in-service");
}

/** Backends on the servers. */
export function backendsOn(
  servers: readonly { readonly port: number }[],
  client: Kit["client"],
  options: RedisBackendOptions = {},
): Backend[] {
  return servers.map((server) => redis(client(server), options));
}
