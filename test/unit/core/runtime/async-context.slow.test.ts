/**
 * Whose async context logs, events and abort listeners run in. Virtual timers carry no context, so these
 * tests use real ones.
 */
import { AsyncLocalStorage } from "node:async_hooks";
import { expect, test } from "vitest";
import { memory } from "../../../../src/backends/memory.js";
import { createLocker, type Lease, type Locker, type Logger } from "../../../../src/index.js";
import { observeLocker } from "../../../../src/core/locker/report/events.js";
import { faulty } from "../../../../src/testing/index.js";
import { eventually } from "../../../support/kit.js";
import { trackRequests } from "../../../support/track-requests.js";

type Job = (lease: Pick<Lease, "signal">) => Promise<unknown>;

const TENANTS = ["a", "b", "c"];

const CALLS: Readonly<Record<string, (locker: Locker, key: string, job: Job) => Promise<unknown>>> = {
  acquire: async (locker, key, job) => {
    const lease = await locker.acquire(key, { keepAlive: true });
    await job(lease).finally(() => lease.release());
  },
  withLock: (locker, key, job) => locker.withLock(key, job),
  "withLock of several keys": (locker, key, job) => locker.withLock([key, `${key}2`], job),
  "a reentrant withLock": (locker, key, job) =>
    locker.withLock(key, { reentrant: true }, () => locker.withLock(key, { reentrant: true }, job)),
  withPermit: (locker, key, job) => locker.semaphore(key, { permits: 2 }).withPermit(job),
  withWrite: (locker, key, job) => locker.readWriteLock(key).withWrite(job),
  "withRead, whose lease all tenants share": (locker, _, job) => locker.readWriteLock("shared").withRead(job),
  runAsLeader: (locker, key, job) => {
    const stopping = new AbortController();
    return locker.runAsLeader(key, { signal: stopping.signal }, (lease) =>
      job(lease).finally(() => stopping.abort()),
    );
  },
};

const request = new AsyncLocalStorage<string>();

function setUp() {
  const backend = faulty(memory());
  /** What was reported about which key, and in whose context. */
  const seen: { what: string; key: string; context: string | undefined }[] = [];
  const note = (what: string, key: string): void =>
    void seen.push({ what, key, context: request.getStore() });
  const log = ({ lockEvent: event = "", key, job }: Record<string, string | undefined>): void =>
    note(event, key ?? job ?? "");
  const logger = { debug: log, info: log, warn: log, error: log } as Logger;

  const locker = request.run("first", () => createLocker({ backends: [backend], ttlMs: 1_000, logger }));
  observeLocker(locker, {
    acquired: ({ key }) => note("span started", key),
    failed: (key) => note("span failed", key),
    ended: ({ key }) => note("span ended", key),
  });
  return { backend, locker, seen, note };
}

test.concurrent.for(Object.entries(CALLS))(
  "%s reports a loss in its caller's context",
  async ([, call], { onTestFinished }) => {
    const { backend, locker, seen, note } = setUp();
    onTestFinished(async () => void (await locker.close()));
    await request.run("first", () => locker.withLock("first", () => undefined));

    let running = 0;
    const calls = TENANTS.map((tenant) => {
      const job: Job = (lease) => {
        note("job", tenant);
        running++;
        // The signal is created on first use, which may be in a queue that all requests share.
        const signal = request.run("queue", () => lease.signal);
        return new Promise((resolve) =>
          signal.addEventListener("abort", () => resolve(note("aborted", tenant))),
        );
      };
      return request.run(tenant, () => call(locker, tenant, job).catch(() => undefined));
    });
    await eventually("all jobs", async () => running === TENANTS.length);
    await eventually("a renewal", async () => seen.some(({ what }) => what === "extended"));
    backend.kill();
    await Promise.all(calls);

    const ofTenants = seen.filter(({ key }) => TENANTS.includes(key.replace(/2$/, "")));
    expect(ofTenants.filter(({ key, context }) => context !== key[0])).toEqual([]);
    expect(ofTenants.filter(({ what }) => what === "aborted")).toHaveLength(TENANTS.length);
    expect(seen.map(({ what }) => what)).toEqual(expect.arrayContaining(["lost", "span ended"]));
    expect(seen.filter(({ what }) => what === "backendError")).toMatchObject([{ context: undefined }]);
  },
);

test("a lease's events stay in its context when another request extends and releases it, or closes the locker", async ({
  onTestFinished,
}) => {
  const { locker, seen } = setUp();
  onTestFinished(async () => void (await locker.close()));
  const [a] = await Promise.all(["a", "b"].map((key) => request.run(key, () => locker.acquire(key))));

  await request.run("other", async () => {
    await a?.extend();
    await a?.release();
    await locker.close();
  });
  expect(seen.filter(({ key, context }) => key !== "" && context !== key)).toEqual([]);
  expect(seen.map(({ what }) => what)).toEqual(expect.arrayContaining(["extended", "released", "lost"]));
});

test.for([
  { fault: "hang", repair: "resume" },
  { fault: "kill", repair: "revive" },
] as const)(
  "the error that a locker remembers after a $fault doesn't keep the failed request alive",
  async ({ fault, repair }, { onTestFinished }) => {
    const { backend, locker } = setUp();
    onTestFinished(async () => void (await locker.close()));
    await locker.withLock("first", () => undefined);
    using requests = trackRequests();

    backend[fault]();
    const code = await requests.run("fails", () =>
      locker.acquire("a", { waitMs: 50 }).then(String, (error: { readonly code: string }) => error.code),
    );
    expect(code).toBe("NO_QUORUM");
    backend[repair]();
    await requests.collected();
  },
);
