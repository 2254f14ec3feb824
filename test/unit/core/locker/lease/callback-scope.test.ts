/** What a call reports when its callback outlasts `callbackTimeoutMs` and then throws. */
import { describe, expect, test } from "vitest";
import { OutcomeUnknownError, RolledBackError } from "../../../../../src/core/errors/errors.js";
import type { Locker } from "../../../../../src/index.js";
import { startedStage } from "../stage.js";

const LIMIT = { callbackTimeoutMs: 100 };

const CALLS: Readonly<
  Record<string, (locker: Locker, callback: () => Promise<unknown>) => Promise<unknown>>
> = {
  "a lock": (locker, callback) => locker.withLock("outer", LIMIT, callback),
  "a reentrant lock": (locker, callback) => locker.withLock("inner", { ...LIMIT, reentrant: true }, callback),
  "several keys": (locker, callback) => locker.withLock(["a", "b"], LIMIT, callback),
  "a semaphore": (locker, callback) => locker.semaphore("outer", { permits: 2 }).withPermit(LIMIT, callback),
};

describe.each(Object.entries(CALLS))("the timeout of %s", (_, call) => {
  async function setUp() {
    const { stage, locker } = await startedStage();
    locker.on("warning", () => undefined);
    const slowly = (): Promise<string> => stage.time.sleep(200).then(() => "receipt");
    const errorAfter = (thrown: Error): Promise<Error> =>
      stage.error(call(locker, () => slowly().then(() => Promise.reject(thrown))));
    return { stage, locker, slowly, errorAfter };
  }

  test("doesn't hide that an inner call's callback has returned", async () => {
    const { stage, locker, slowly } = await setUp();
    const timedOut = () => locker.withLock("inner", { ...LIMIT, reentrant: true }, slowly);
    expect(await stage.error(call(locker, timedOut))).toMatchObject({
      code: "TIMEOUT",
      returned: true,
      result: "receipt",
    });
  });

  test("doesn't hide that a callback has returned after it had lost its lock", async () => {
    const { stage, locker, slowly } = await setUp();
    const lost = () => locker.withLock("short", { ttlMs: 150, keepAlive: false }, slowly);
    expect(await stage.error(call(locker, lost))).toMatchObject({ code: "LEASE_LOST", returned: true });
  });

  test.for<[string, (error: Error) => Error]>([
    ["by itself", (error) => error],
    ["as a cause", (cause) => new Error("the deposit has failed", { cause })],
    ["among others", (error) => new AggregateError([new Error("declined"), error])],
  ])("doesn't hide an unknown outcome that is thrown %s", async ([, wrap]) => {
    const thrown = wrap(new OutcomeUnknownError("inner", "the database didn't confirm the commit"));
    expect(await (await setUp()).errorAfter(thrown)).toBe(thrown);
  });

  test("is reported with any other error as its cause", async () => {
    const cause = new RolledBackError("inner", { why: "its lease's signal has aborted" });
    expect(await (await setUp()).errorAfter(cause)).toMatchObject({
      code: "TIMEOUT",
      returned: false,
      cause,
    });
  });
});
