/** A shared queue runs a task in the async context of another caller. */
import { AsyncResource } from "node:async_hooks";
import { expect, onTestFinished, test } from "vitest";
import { memory } from "../../../../src/backends/memory.js";
import { createLocker, type Locker } from "../../../../src/index.js";

function newLocker(): Locker {
  const locker = createLocker({ backends: [memory()] });
  onTestFinished(async () => void (await locker.close()));
  return locker;
}

test("a task that is refused as nested is told to use AsyncResource.bind, and then waits its turn", async () => {
  const lock = newLocker().readWriteLock("prices");
  const task = () => lock.withWrite(() => "written");
  await expect(lock.withRead(task)).rejects.toThrow("wrap its task in AsyncResource.bind");

  const bound = AsyncResource.bind(task);
  const { running } = await lock.withRead(() => ({ running: bound() }));
  expect(await running).toBe("written");
});

test("a bound task doesn't borrow the lease of the caller that runs it", async () => {
  const locker = newLocker();
  const task = () => locker.tryWithLock("account", { reentrant: true }, () => "borrowed");
  const bound = AsyncResource.bind(task);

  expect(await locker.withLock("account", { reentrant: true }, task)).toEqual({ result: "borrowed" });
  expect(await locker.withLock("account", { reentrant: true }, bound)).toBeUndefined();
});
