// What the renewal worker's script passes between the main thread and its extender.
import { expect, test, vi } from "vitest";
import { Preloader } from "../../src/core/locker/renewal-worker/preloader.js";
import { WorkerExtender } from "../../src/core/locker/renewal-worker/worker-extender.js";

const parentPort = vi.hoisted(() => ({ on: vi.fn(), postMessage: vi.fn() }));
vi.mock("node:worker_threads", () => ({ parentPort, workerData: undefined }));
const preload = vi.hoisted(() => vi.fn());
vi.mock("../../src/config/reopen.js", () => ({ preload }));
vi.mock("../../src/core/locker/renewal-worker/preloader.js");
vi.mock("../../src/core/locker/renewal-worker/lease-table.js");
vi.mock("../../src/core/locker/renewal-worker/worker-extender.js");

// This keeps the script from polling.
vi.useFakeTimers({ toFake: ["setTimeout"] });
await import("../../src/renewal-worker.js").finally(() => vi.useRealTimers());
const [, context] = vi.mocked(WorkerExtender).mock.lastCall ?? expect.fail("it has no extender");
const [, , load] = vi.mocked(Preloader).mock.lastCall ?? expect.fail("it has no preloader");
const [, introduce] = parentPort.on.mock.lastCall as [string, (data: object) => void];

test("a locker whose data is still on its way is not reported as broken", async () => {
  parentPort.postMessage.mockClear();
  expect(await context.open(0, () => true)).toBeUndefined();
  expect(parentPort.postMessage).not.toHaveBeenCalled();
});

test.each([
  ["b1 did not reply", { kind: "cannot-connect", reason: "b1 did not reply" }],
  [undefined, undefined],
])("the main thread learns whether the backends are unreachable: %s", (reason, obstacle) => {
  context.onUnreachable?.(3, reason);
  expect(parentPort.postMessage).toHaveBeenLastCalledWith({ locker: 3, obstacle });
});

test.each([
  ["succeeds", async () => true, true, [[{ locker: 0, isLoaded: true }]]],
  ["needs a server that is down", async () => false, false, []],
  [
    "fails",
    () => Promise.reject(new Error("gone")),
    false,
    [[{ locker: 0, obstacle: { kind: "cannot-load", reason: expect.stringContaining("gone") } }]],
  ],
])("the main thread learns the right thing if loading %s", async (_, outcome, isLoaded, messages) => {
  introduce({ backends: [] });
  parentPort.postMessage.mockClear();
  preload.mockImplementation(outcome);
  expect([await load(0), parentPort.postMessage.mock.calls]).toEqual([isLoaded, messages]);
});
