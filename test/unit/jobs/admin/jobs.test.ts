import { expect, onTestFinished, test, vi } from "vitest";
import { Replica } from "../../../../src/jobs/records/replica.js";
import { createLocker } from "../../../../src/core/api/create-locker.js";
import { memory } from "../../../../src/backends/memory.js";
import { BackendError, type Backend } from "../../../../src/index.js";
import type { Store } from "../../../../src/core/store/store.js";
import { faulty } from "../../../../src/testing/index.js";
import { createJobs } from "../../../../src/jobs/index.js";
import { changed } from "../../../tools/vitest/changed.js";

test("a job that was forgotten while a server was down does not come back with the server", async () => {
  const stores = [memory(), memory(), memory()];
  const backends = stores.map((store) => faulty(store));
  const locker = createLocker({ backends });
  await createJobs(locker).runOnce("old", { everyMs: 60_000 }, () => undefined);
  backends[0]?.kill();
  expect(await createJobs(locker).forget("old")).toMatchObject({ name: "old" });
  expect(await createJobs(locker).forget("old")).toBeUndefined();
  const other = createLocker({ backends: stores });
  expect([await createJobs(other).list(), await createJobs(other).get("old")]).toEqual([[], undefined]);
  await other.close();
  backends[1]?.kill();
  await expect(createJobs(locker).forget("old")).rejects.toMatchObject({ code: "BACKEND_NOT_CONNECTED" });
  await locker.close();
});

test("iterateJobs yields every job in order, and doesn't read them all first", async () => {
  const locker = createLocker({ backends: [memory()] });
  const names = Array.from({ length: 1_100 }, (_, i) => `customer-${i}`);
  for (const name of names) await createJobs(locker).runOnce(name, { everyMs: 60_000 }, () => undefined);

  const peek = vi.spyOn(Replica.prototype, "peek");
  onTestFinished(() => peek.mockRestore());
  const listed: string[] = [];
  for await (const { name } of createJobs(locker).iterate()) {
    expect(peek.mock.calls.length - listed.length).toBeLessThanOrEqual(512);
    listed.push(name);
  }
  expect(listed).toEqual(names.toSorted());
  expect(peek).toHaveBeenCalledTimes(names.length);
  await locker.close();
});

test("jobs are not shown as none when one of two servers is down", async () => {
  const backends = [faulty(memory()), faulty(memory())];
  const locker = createLocker({ backends });
  await createJobs(locker).runOnce("report", { everyMs: 60_000 }, () => undefined);
  backends[0]?.kill();
  await expect(createJobs(locker).list()).rejects.toMatchObject({ code: "BACKEND_NOT_CONNECTED" });
  await locker.close();
});

/** A locker with one job on three servers. From then on, two of them refuse `operation`. */
async function refusing(operation: "listJobs" | "write") {
  const stores = [memory(), memory(), memory()];
  await using writer = createLocker({ backends: stores });
  await createJobs(writer).runOnce("report", { everyMs: 60_000 }, () => undefined);

  const backends = stores.map((store, i): Backend => {
    const error = new BackendError("BACKEND_NO_PERMISSION", { backend: store.name, detail: "denied" });
    const changes: Partial<Store<unknown>> = i === 0 ? {} : { [operation]: () => Promise.reject(error) };
    return changed<Backend>(store, { open: (deployment) => changed(store.open(deployment), changes) });
  });
  return createLocker({ backends });
}

test("a listing that may miss jobs yields those that it has found, and then rejects", async () => {
  await using locker = await refusing("listJobs");
  const jobs = createJobs(locker).iterate()[Symbol.asyncIterator]();
  expect((await jobs.next()).value).toMatchObject({ name: "report" });
  await expect(jobs.next()).rejects.toMatchObject({ code: "BACKEND_NO_PERMISSION" });
});

test("forgetting a job rejects if only a minority has stored that", async () => {
  await using locker = await refusing("write");
  await expect(createJobs(locker).forget("report")).rejects.toMatchObject({ code: "BACKEND_NO_PERMISSION" });
});

test("a list with one of three members can't show that there are no more jobs", async () => {
  const backends = [memory(), memory(), memory()];
  await using all = createLocker({ backends });
  await all.admin.bootstrap();
  await using short = createLocker({ backends: backends.slice(0, 1) });
  await expect(createJobs(short).list()).rejects.toMatchObject({ code: "BACKEND_REFUSED" });
});

test("a listing that is cut off by close() doesn't blame the backends", async () => {
  const store = memory();
  const listJobs = (): Promise<never> => new Promise(() => void locker.close());
  const locker = createLocker({
    backends: [
      changed<Backend>(store, { open: (deployment) => changed(store.open(deployment), { listJobs }) }),
    ],
  });
  await locker.admin.bootstrap();
  await expect(createJobs(locker).list()).rejects.toMatchObject({ code: "CLOSED" });
});
