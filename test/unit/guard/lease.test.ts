import { expect, test } from "vitest";
import { fencingHeaders } from "../../../src/guard/http.js";
import { checkLeases, stopOf } from "../../../src/guard/lease.js";
import { startedStage } from "../core/locker/stage.js";

test("fencingHeaders refuses a lease on an array of keys, and advises one atomic write", async () => {
  const { stage, locker } = await startedStage();
  const error = await stage.error(
    locker.withLock(["a", "b", "c"], (lease) => fencingHeaders(lease as never)),
  );
  expect(error.code).toBe("INVALID_OPTION");
  expect(error.message).toMatch(/one lock key, and change it in one request/);
});

test("the keys of a lease are guarded in a fixed order", () => {
  const tokens = new Map(Object.entries({ b: 1, c: 2, a: 3 }));
  expect(checkLeases({ tokens }).map(({ key }) => key)).toEqual(["a", "b", "c"]);
});

test.for([new Map(), {}, null])(
  "a lease with the tokens %o is refused, since nothing would be guarded",
  (tokens) => {
    expect(() => checkLeases({ tokens } as never)).toThrow(/lease.tokens must be a Map/);
  },
);

test("a lease that was sent as JSON doesn't count as ended, but the lease itself does", async () => {
  const { stage, locker } = await startedStage();
  const lease = await stage.wait(locker.acquire("k", { ttlMs: 60_000, keepAlive: false }));
  await stage.wait(lease.detach());

  expect(stopOf(JSON.parse(JSON.stringify(lease)))).toBeUndefined();
  expect(stopOf(lease)).toMatchObject({ why: "its lease has ended" });
});
