/** Fixtures for the suites in this folder, and assertions on what every error must contain. */
import { afterAll, beforeAll, expect, type TestAPI } from "vitest";
import type { Backend, BackendSession } from "../../../../src/core/store/backend.js";
import { BackendError } from "../../../../src/core/errors/errors.js";
import {
  acquire,
  ALICE,
  BOB,
  eventually,
  grant,
  IN_TIME_MS,
  proposal,
  putInService,
  test as plainTest,
  timed,
  type Kit as PlainKit,
} from "../../../support/kit.js";
import type { RunningServer } from "../../../support/servers/running-server.js";
import { start, type Store } from "./store.js";
import { startTcpProxy, type TcpProxy } from "../../../support/servers/tcp-proxy.js";

export const PLACE = "faults";
/** More than any request needs. */
export const MAX_ANSWERS = 12;
/** One for each client that dies at its first use. */
export const FIRST_PLACES: readonly string[] = Array.from({ length: MAX_ANSWERS }, (_, i) => `first${i}`);
/** For lockers, whose settings differ from those of the sessions. */
export const LOCKER_PLACE = "lockers";
const TTL_MS = 60_000;
/** A request to a silent server takes this long to fail. */
const CONNECT_TIMEOUT_MS = 3_000;

export interface Kit extends PlainKit {
  /** One server for all cases of a store. */
  readonly running: RunningServer;
  readonly open: (backend: Backend) => BackendSession;
  readonly connect: (port: number, place?: string) => BackendSession;
  /** A session in service. */
  readonly direct: BackendSession;
  /** The same behind a proxy. */
  readonly behindProxy: { readonly proxy: TcpProxy; readonly session: BackendSession };
}

/** Inside of `describe`, whose tests share one server. */
export function testOf(store: Store): TestAPI<Kit> {
  let shared: RunningServer | undefined;
  beforeAll(async () => {
    // Only lists for stores with a server need the faults of one.
    shared = (await start(store)) as RunningServer;
  });
  afterAll(() => shared?.stop());
  return plainTest.extend<Omit<Kit, keyof PlainKit>>({
    // oxlint-disable-next-line no-empty-pattern -- vitest demands a pattern here
    running: async ({}, use) => {
      await use(shared ?? expect.fail("no server"));
    },
    open: async ({ session }, use) => {
      await use((backend) => session(backend, { maxValidityMs: TTL_MS }));
    },
    connect: async ({ running, open, after }, use) => {
      await use((port, place = PLACE) =>
        open(
          store.connect(
            { host: "127.0.0.1", port, dir: running.dir, place, connectTimeoutMs: CONNECT_TIMEOUT_MS },
            after,
          ),
        ),
      );
    },
    direct: async ({ running, connect }, use) => {
      const session = connect(running.port);
      await ready(session);
      await use(session);
    },
    behindProxy: async ({ running, connect, after }, use) => {
      const proxy = await startTcpProxy({ targetPort: running.port });
      after(() => proxy.close());
      const session = connect(proxy.port);
      await ready(session);
      await use({ proxy, session });
    },
  });
}

/** Puts it into service, and connects everything that a lock needs. */
export async function ready(session: BackendSession): Promise<void> {
  await eventually("in service", () => putInService(session));
  await eventually("a lock", () => grant(session, freshKey()));
}

let keys = 0;
/** A key that no other test uses. */
export const freshKey = (): string => `key-${++keys}`;

/** The outcome of an acquire during a fault. */
export interface Attempt {
  readonly key: string;
  /** Undefined when the lock was granted. */
  readonly fault: BackendError | undefined;
}

/**
 * Fails unless the lock is granted, or is refused in time with an error that says that the server is
 * unreachable.
 */
export async function attempt(session: BackendSession): Promise<Attempt> {
  const key = freshKey();
  const { ms, value, error } = await timed(acquire(session, key, { ttlMs: TTL_MS }));
  expect(ms).toBeLessThan(IN_TIME_MS);
  if (error === undefined) {
    expect(value?.kind).toBe("granted");
    return { key, fault: undefined };
  }
  const fault = unavailable(error);
  const words = fault.effect === "unknown" ? /may still execute/ : /not connected|request was not sent/;
  expect(fault.message).toMatch(words);
  return { key, fault };
}

/** Fails unless the error names the backend, and its code says that the server is unreachable. */
export function unavailable(error: unknown): BackendError {
  if (!(error instanceof BackendError)) throw new Error("not a BackendError", { cause: error });
  expect(error.code).toMatch(/^BACKEND_(TIMEOUT|DISCONNECTED|NOT_CONNECTED|UNRESPONSIVE)$/);
  expect(error.message).toContain(`backend ${error.backend}: `);
  return error;
}

export async function recovers(session: BackendSession): Promise<void> {
  await eventually("it is back", () => session.status());
}

/**
 * After the fault: a request without effect left no lock, and every lock can be released for the next owner.
 */
export async function expectClean(session: BackendSession, attempts: readonly Attempt[]): Promise<void> {
  for (const { key, fault } of attempts) {
    const { lock } = await session.inspect(key);
    if (fault?.effect === "none") expect(lock, `it was executed, but: ${fault.message}`).toBeUndefined();
    if (fault === undefined) expect(lock?.owner).toBe(ALICE);
    // A server that was stopped may execute an old request after the release.
    await eventually("the next owner", async () => {
      await session.release(key, ALICE);
      return (await acquire(session, key, { owner: BOB })).kind === "granted";
    });
  }
}

/** Fails unless a waiter is woken when a lock is released. */
export async function expectWakeUp(session: BackendSession): Promise<void> {
  if (session.watch === undefined) return;
  const woken = new Set<string>();
  const stop = session.watch((ticket) => woken.add(ticket));
  let tries = 0;
  // The first ones may come before the connection for wake-ups.
  await eventually("a waiter is woken", async () => {
    const [key, id] = [freshKey(), String(++tries)];
    await grant(session, key);
    const ticket = { id, since: 1n, waitsMs: 1_000 };
    await session.acquire({ key, owner: BOB, ttlMs: 1_000, proposal: proposal(), ticket });
    await session.release(key, ALICE);
    await new Promise((resolve) => setTimeout(resolve, 50));
    return woken.size > 0;
  });
  stop();
}
