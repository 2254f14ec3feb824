/** The renewal worker warns before a job starts whenever it can't protect that job. */
import { EventEmitter } from "node:events";
import fs from "node:fs";
import threads from "node:worker_threads";
import { beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { memory } from "../../../../../src/backends/memory.js";
import { createLocker, type Backend, type Locker, type LockerOptions } from "../../../../../src/index.js";
import { LeaseTable, SLOTS } from "../../../../../src/core/locker/renewal-worker/lease-table.js";
import type { BackendData } from "../../../../../src/core/store/backend.js";
import type { VirtualTime } from "../../../../../src/testing/index.js";
import { drain } from "../stage.js";
import { useVirtualProcess } from "../virtual-process.js";

/**
 * A real thread would take a stall of the host for a blocked job, and warn that it can't open the made-up
 * backends.
 */
class IdleThread extends EventEmitter {
  postMessage(): void {}
  unref(): void {}
  terminate(): void {}
}

let time: VirtualTime;
beforeEach(() => {
  time = useVirtualProcess();
  vi.spyOn(threads, "Worker").mockImplementation(function () {
    return new IdleThread();
  } as never);
  // The worker's script is in dist/, which may not have been built.
  vi.spyOn(fs, "accessSync").mockReturnValue();
  return () => vi.restoreAllMocks();
});

const wait = <T>(promise: Promise<T>): Promise<T> => time.until(promise, { limitMs: 3_600_000 });

/** Stands for a durable server. */
function remote(name: string, data?: Partial<BackendData>): Backend {
  const backend = memory({ name, clock: time.backendClock() });
  const capabilities = { ...backend.capabilities, inProcess: false, durable: true };
  return {
    ...backend,
    capabilities,
    asData: data && (() => ({ kind: "pg", client: {}, options: {}, ...data })),
  };
}

function watched(options: LockerOptions): { readonly locker: Locker; readonly warnings: string[] } {
  const locker = createLocker(options);
  const warnings: string[] = [];
  locker.on("warning", ({ code, message }) => void (code === "NO_RENEWAL_WORKER" && warnings.push(message)));
  onTestFinished(() => wait(locker.close()).then(() => undefined));
  return { locker, warnings };
}

const WITH_FUNCTION = { client: { password: () => "secret" } };

test.each<readonly [string, () => LockerOptions, RegExp]>([
  [
    "a password function",
    () => ({ backends: [remote("a", WITH_FUNCTION)] }),
    /cannot open a, whose settings/,
  ],
  ["an adapter without asData", () => ({ backends: [remote("a")] }), /cannot open a,/],
  [
    "too few backends that it can open",
    () => ({ backends: [remote("a", {}), remote("b"), remote("c", WITH_FUNCTION)] }),
    /cannot open b and c,/,
  ],
  [
    "a missing client package",
    () => ({ backends: [remote("a", { package: "./gone.js" })] }),
    /cannot run .*gone/,
  ],
  ["a short TTL", () => ({ backends: [remote("a", {})], ttlMs: 1_500 }), /only 1\.5s/],
])("warns once, before the first request, about %s", async (_, options, text) => {
  const { locker, warnings } = watched(options());
  const running = locker.withLock("first", () => undefined);
  expect(warnings).toEqual([expect.stringMatching(text)]);

  await wait(running);
  await wait(locker.withLock("second", () => undefined));
  expect(warnings).toHaveLength(1);
});

test.each<readonly [string, (locker: Locker, job: () => number) => Promise<unknown>]>([
  ["withLock", (locker, job) => locker.withLock(["a", "b"], job)],
  ["withPermit", (locker, job) => locker.semaphore("a", { permits: 2 }).withPermit(job)],
  ["withRead", (locker, job) => locker.readWriteLock("a").withRead(job)],
  ["withWrite", (locker, job) => locker.readWriteLock("a").withWrite(job)],
])("%s warns before its job starts", async (_, call) => {
  const { locker, warnings } = watched({ backends: [remote("a")] });
  expect(await wait(call(locker, () => warnings.length))).toBe(1);
});

test.each<readonly [string, () => LockerOptions]>([
  ["memory()", () => ({ backends: [memory({ clock: time.backendClock() })], ttlMs: 500 })],
  ["maxBlockMs: 0", () => ({ backends: [remote("a")], maxBlockMs: 0 })],
  [
    "a quorum that it can open",
    () => ({ backends: [remote("a", { package: "pg" }), remote("b", {}), remote("c")] }),
  ],
])("doesn't warn with %s", async (_, options) => {
  const { locker, warnings } = watched(options());
  await wait(locker.withLock("key", () => undefined));
  expect(warnings).toEqual([]);
});

test("warns when its table is full", async () => {
  const { locker, warnings } = watched({ backends: [remote("a", {})] });
  const nested = (left: number): Promise<number> =>
    locker.withLock(`key-${left}`, () => (left === 0 || warnings.length > 0 ? left : nested(left - 1)));
  expect(await wait(nested(SLOTS + 5))).toBe(5);
  expect(warnings).toEqual([expect.stringContaining("no room for more than 1024 leases")]);
});

const IDLE_TIMEOUT_MS = 600_000;

const startedThreads = (): readonly IdleThread[] =>
  vi.mocked(threads.Worker).mock.results.map(({ value }) => value as IdleThread);

/** The renewal worker is shared by the whole process, so this takes a new copy of the library. */
async function withNewWorker() {
  vi.resetModules();
  time = (await import("../virtual-process.js")).useVirtualProcess();
  const library = await import("../../../../../src/index.js");
  const locker = library.createLocker({ backends: [remote("pg", {})], ttlMs: 60_000 });
  const warnings: string[] = [];
  locker.on("warning", ({ code, message }) => void (code === "NO_RENEWAL_WORKER" && warnings.push(message)));
  onTestFinished(() => wait(locker.close()).then(() => undefined));
  return { warnings, run: (job: () => unknown = () => undefined) => wait(locker.withLock("job", job)) };
}

test("warns if the thread can't be started", async () => {
  vi.mocked(threads.Worker).mockImplementation(function () {
    throw new Error("too many threads");
  } as never);
  const { run, warnings } = await withNewWorker();
  await run();
  expect(warnings).toEqual([expect.stringContaining("too many threads")]);
});

test.each([
  [false, 1],
  [true, 0],
])(
  "after the thread has reported an obstacle and then a success (%s), warns %i times",
  async (hasRecovered, count) => {
    const { run, warnings } = await withNewWorker();
    await run();
    const [thread] = startedThreads();
    thread?.emit("message", { locker: 0, obstacle: { kind: "cannot-run", reason: "no driver" } });
    if (hasRecovered) thread?.emit("message", { locker: 0, obstacle: undefined });
    await drain();
    expect(warnings).toHaveLength(count);
  },
);

test.each([
  [false, [expect.stringMatching(/cannot run \(ENOENT/)]],
  [true, []],
])(
  "if the release is deleted, and the thread has loaded its clients (%s), a new lease warns of %j",
  async (isLoaded, expected) => {
    const { run, warnings } = await withNewWorker();
    await run();
    if (isLoaded) startedThreads()[0]?.emit("message", { locker: 0, isLoaded });
    vi.mocked(fs.accessSync).mockImplementation(() => expect.fail("ENOENT"));
    await time.advance(IDLE_TIMEOUT_MS / 2);

    const workerData: unknown = vi.mocked(threads.Worker).mock.lastCall?.[1]?.workerData;
    const table = new LeaseTable(workerData as SharedArrayBuffer);
    const handedOver = await run(() => [...table.held(table.aliveAt)].length);
    expect([warnings, handedOver]).toEqual([expected, 1]);
  },
);

test.each<readonly [string, (thread: IdleThread) => unknown]>([
  ["has crashed", (thread) => [thread.emit("error", new Error("gone")), thread.emit("exit")]],
  [
    "has failed to load a client",
    (thread) => thread.emit("message", { locker: 0, obstacle: { kind: "cannot-load", reason: "gone" } }),
  ],
])("a thread that %s is replaced under a held lease, once the files are back", async (_, fail) => {
  using sent = vi.spyOn(IdleThread.prototype, "postMessage");
  const { run, warnings } = await withNewWorker();
  const threadCounts = await run(async () => {
    vi.mocked(fs.accessSync).mockImplementation(() => expect.fail("ENOENT"));
    fail(startedThreads()[0] as IdleThread);
    await time.sleep(5_000);
    const whileMissing = startedThreads().length;
    vi.mocked(fs.accessSync).mockReturnValue();
    await time.sleep(500);
    return [whileMissing, startedThreads().length];
  });

  expect(threadCounts).toEqual([1, 2]);
  expect(sent.mock.contexts, "each thread learns of the locker").toEqual(startedThreads());
  expect(warnings).toEqual([expect.stringContaining("gone")]);
});

test("a client that never loads costs ever fewer threads", async () => {
  const { run } = await withNewWorker();
  await run(async () => {
    for (let seconds = 0; seconds < 300; seconds++) {
      startedThreads()
        .at(-1)
        ?.emit("message", { locker: 0, obstacle: { kind: "cannot-load", reason: "broken" } });
      await time.sleep(1_000);
    }
  });
  expect(startedThreads().length).toBeLessThan(15);
});

test("keeps the thread during a long job, stops it when idle, and replaces it when it has stopped", async () => {
  const { run } = await withNewWorker();
  const terminate = vi.spyOn(IdleThread.prototype, "terminate");
  await run(() => time.sleep(2 * IDLE_TIMEOUT_MS));
  expect(terminate).not.toHaveBeenCalled();

  await time.advance(2 * IDLE_TIMEOUT_MS);
  expect(terminate).toHaveBeenCalledOnce();
  await run();
  // The late exit of the first thread says nothing about the second.
  startedThreads()[0]?.emit("exit");
  await run();
  expect(startedThreads()).toHaveLength(2);

  startedThreads()[1]?.emit("exit");
  await run();
  expect(startedThreads()).toHaveLength(3);
});

test("warns if Node's permission model forbids threads", async () => {
  Object.assign(process, { permission: { has: (scope: string) => scope !== "worker" } });
  onTestFinished(() => void Reflect.deleteProperty(process, "permission"));
  const { warnings, run } = await withNewWorker();
  await run();
  expect(warnings).toEqual([expect.stringContaining("may not start threads")]);
});

test("describes a locker to the thread only once while it stays the same", async () => {
  using sent = vi.spyOn(IdleThread.prototype, "postMessage");
  const { run } = await withNewWorker();
  await run();
  await time.advance(IDLE_TIMEOUT_MS / 2);
  await run();
  expect(sent).toHaveBeenCalledOnce();
});

test("doesn't blame the worker for a list that is too short for a quorum", async () => {
  const backends = [remote("a", {}), remote("b", {}), remote("c", {})];
  await wait(watched({ backends }).locker.admin.bootstrap());
  const { locker, warnings } = watched({ backends: backends.slice(0, 1) });
  await wait(locker.admin.inspect("key"));
  await expect(wait(locker.withLock("key", { waitMs: 0 }, () => undefined))).rejects.toThrow(/members/);
  expect(warnings).toEqual([]);
});

test("a thread that has exited is replaced once, even after its idle time", async () => {
  const { run } = await withNewWorker();
  await run();
  startedThreads()[0]?.emit("exit");
  await time.advance(IDLE_TIMEOUT_MS + 1);
  await run();
  await run();
  expect(startedThreads()).toHaveLength(2);
});
