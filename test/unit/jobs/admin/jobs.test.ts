import { expect, it } from "vitest";
import { createLocker } from "../../../../src/api/create-locker.js";
import { memory } from "../../../../src/backends/memory.js";
import { faulty } from "../../../../src/testing/index.js";

it("a job that was forgotten while a server was down does not come back with the server", async () => {
  const stores = [memory(), memory(), memory()];
  const backends = stores.map((store) => faulty(store));
  const locker = createLocker({ backends });
  await locker.runOnce("old", { everyMs: 60_000 }, () => undefined);
  backends[0]?.kill();
  expect(await locker.admin.forgetJob("old")).toMatchObject({ name: "old" });
  expect(await locker.admin.forgetJob("old")).toBeUndefined();
  const other = createLocker({ backends: stores });
  expect([await other.admin.jobs(), (await other.admin.inspect("old")).job]).toEqual([[], undefined]);
  await other.close();
  backends[1]?.kill();
  await expect(locker.admin.forgetJob("old")).rejects.toMatchObject({ code: "BACKEND_NOT_CONNECTED" });
  await locker.close();
});

it("iterateJobs yields every job in order, and doesn't read them all first", async () => {
  const backend = faulty(memory());
  const locker = createLocker({ backends: [backend] });
  const names = Array.from({ length: 1_100 }, (_, i) => `customer-${i}`);
  for (const name of names) await locker.runOnce(name, { everyMs: 60_000 }, () => undefined);

  const readBefore = backend.calls.readJob;
  const listed: string[] = [];
  for await (const { name } of locker.admin.iterateJobs()) {
    expect(backend.calls.readJob - readBefore - listed.length).toBeLessThanOrEqual(512);
    listed.push(name);
  }
  expect(listed).toEqual(names.toSorted());
  await locker.close();
});

it("jobs are not shown as none when one of two servers is down", async () => {
  const backends = [faulty(memory()), faulty(memory())];
  const locker = createLocker({ backends });
  await locker.runOnce("report", { everyMs: 60_000 }, () => undefined);
  backends[0]?.kill();
  await expect(locker.admin.jobs()).rejects.toMatchObject({ code: "BACKEND_NOT_CONNECTED" });
  await locker.close();
});
