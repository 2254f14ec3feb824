import { expect, it } from "vitest";
import { createLocker } from "../../../src/api/create-locker.js";
import { memory } from "../../../src/backends/memory.js";
import { faulty } from "../../../src/testing/index.js";

it("a job that was forgotten while a server was down does not come back with the server", async () => {
  const stores = [memory(), memory(), memory()];
  const backends = stores.map((store) => faulty(store));
  const locker = createLocker({ backends });
  await locker.runOnce("old", { everyMs: 60_000 }, () => undefined);
  backends[0]?.kill();
  expect(await locker.forgetJob("old")).toBe(true);
  expect(await locker.forgetJob("old")).toBe(false);
  const other = createLocker({ backends: stores });
  expect([await other.jobs(), (await other.inspect("old")).job]).toEqual([[], undefined]);
  await other.close();
  backends[1]?.kill();
  await expect(locker.forgetJob("old")).rejects.toMatchObject({ code: "BACKEND_NOT_CONNECTED" });
  await locker.close();
});

it("jobs are not shown as none when one of two servers is down", async () => {
  const backends = [faulty(memory()), faulty(memory())];
  const locker = createLocker({ backends });
  await locker.runOnce("report", { everyMs: 60_000 }, () => undefined);
  backends[0]?.kill();
  await expect(locker.jobs()).rejects.toMatchObject({ code: "BACKEND_NOT_CONNECTED" });
  await locker.close();
});
