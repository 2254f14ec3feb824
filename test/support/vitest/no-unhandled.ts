/** Fails the test that causes an unhandled rejection. On its own, vitest only fails the run. */
import { setImmediate as drain } from "node:timers/promises";
import { afterEach, beforeEach, expect } from "vitest";

let unhandled: unknown[] = [];
const noteRejection = (reason: unknown): void => void unhandled.push(reason);

beforeEach(() => {
  unhandled = [];
  process.on("unhandledRejection", noteRejection);
});
afterEach(async () => {
  await drain();
  process.off("unhandledRejection", noteRejection);
  expect(unhandled).toEqual([]);
});
