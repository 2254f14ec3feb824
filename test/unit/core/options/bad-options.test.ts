import { describe, expect, test } from "vitest";
import { memory } from "../../../../src/backends/memory.js";
import { consul } from "../../../../src/backends/consul.js";
import { redis } from "../../../../src/backends/redis.js";
import { createLocker, type Backend, type InvalidOptionError, type Locker } from "../../../../src/index.js";
import { DEFAULTS, LIMITS } from "../../../../src/core/options/limits.js";
import { resolveOptions } from "../../../../src/core/options/locker.js";
import { createStage, startedStage } from "../locker/stage.js";
import { tryWithDetails } from "../../../support/try-with-details.js";

const three = (): readonly Backend[] => [memory(), memory(), memory()];

function thrownBy(run: () => unknown): InvalidOptionError {
  try {
    run();
  } catch (error) {
    return error as InvalidOptionError;
  }
  return expect.fail("it did not throw");
}

const NO_NUMBERS = [Number.NaN, 1.5, -1, Number.POSITIVE_INFINITY, "100", null, true, {}, 5n];

/** Every bad value of every option of createLocker. */
const BAD: readonly (readonly [option: string, value: unknown])[] = [
  ...[...NO_NUMBERS, 0, 49, 86_400_001].map((value) => ["ttlMs", value] as const),
  ...[...NO_NUMBERS, 2_147_483_648].map((value) => ["waitMs", value] as const),
  ...[...NO_NUMBERS, 0, 1, 4].map((value) => ["quorum", value] as const),
  ...[...NO_NUMBERS, 0, 49, 86_400_001].map((value) => ["maxValidityMs", value] as const),
  ...[...NO_NUMBERS, 3_600_001, 30_000].map((value) => ["clockSkewMs", value] as const),
  ...[...NO_NUMBERS, 100_001].map((value) => ["driftPpm", value] as const),
  ...["always", "", 1, null, true].map((value) => ["restartGuard", value] as const),
  ...[...NO_NUMBERS, 1_000, 31_536_000_001].map((value) => ["tokenRetentionMs", value] as const),
  ...[...NO_NUMBERS, 0, 60_001, 5].map((value) => ["maxRetryDelayMs", value] as const),
  ...[null, 5, {}, { debug() {}, info() {}, warn() {} }].map((value) => ["logger", value] as const),
  ...[null, 5, [], "redis://a", undefined, Array.from({ length: 32 }, () => memory())].map(
    (value) => ["backends", value] as const,
  ),
  ["backends[1]", [memory(), "redis://a", memory()]],
  ["backends[0]", [undefined]],
  [
    "backends[1]",
    [memory(), { ...memory(), capabilities: { ...memory().capabilities, decidesAlone: true } }],
  ],
];

describe("createLocker rejects, naming the option, the rule and the value,", () => {
  test.each(BAD.map(([option, value]) => ({ option, value })))("$option: $value", ({ option, value }) => {
    const name = option.replace(/\[.*/, "");
    const error = thrownBy(() => createLocker({ backends: three(), [name]: value }));
    expect(error.code).toBe("INVALID_OPTION");
    expect(error.option).toBe(option);
    expect(error.rule.length).toBeGreaterThan(5);
    expect(error.message).toBe(
      `option ${option} must be ${error.rule}; got ${error.message.split("; got ").at(-1)}`,
    );
  });

  test.for([["redis://a"], [["redis://a"]], [[{ url: "redis://a" }]]])(
    "the URL in %j, for openLocker",
    ([backends]) => {
      expect(thrownBy(() => createLocker({ backends } as never)).message).toContain("use openLocker");
    },
  );

  test.each(["ttlms", "attempts"])("the unknown option %s", (option) => {
    const error = thrownBy(() => createLocker({ backends: three(), [option]: 5_000 }));
    expect(error).toMatchObject({ code: "INVALID_OPTION", option });
    expect(error.rule).toContain("ttlMs");
    expect(error.message).toBe(`unknown option "${option}"; expected ${error.rule}`);
  });

  test.each([undefined, null, 5, "redis://a"])("no object at all: %o", (options) => {
    expect(thrownBy(() => createLocker(options as never)).code).toBe("INVALID_OPTION");
  });

  test("the same backend twice, the same client twice, and the same name twice", () => {
    const one = memory();
    const client = { evalsha() {}, duplicate() {}, options: { username: null }, on() {}, status: "ready" };
    for (const backends of [
      [one, memory(), one],
      [redis(client as never, { name: "a" }), redis(client as never, { name: "b" })],
      [memory({ name: "a" }), memory({ name: "b" }), memory({ name: "a" })],
    ]) {
      expect(thrownBy(() => createLocker({ backends })).code).toBe("SAME_BACKEND");
    }
  });

  test("a ttlMs that leaves no validity with these backends, for a locker and for one acquire", async () => {
    const stage = createStage();
    const coarse = stage.memoryBackends.map((backend) => ({
      ...backend,
      capabilities: { ...backend.capabilities, earlyByMs: 1_000 },
    }));
    const base = { backends: coarse, system: stage.time.process(), restartGuard: "off" as const };
    expect(thrownBy(() => createLocker({ ...base, ttlMs: 1_000 })).option).toBe("ttlMs");
    const locker = createLocker({ ...base, ttlMs: 5_000 });
    const error = (await stage.error(
      locker.acquire("key", { ttlMs: 1_000, keepAlive: false }),
    )) as InvalidOptionError;
    expect(error.code).toBe("INVALID_OPTION");
    expect(error.option).toBe("ttlMs");
  });

  test("nothing that the documentation allows", () => {
    for (const options of [
      {},
      { ttlMs: LIMITS.minTtlMs, waitMs: 0 },
      { ttlMs: 60_000, maxValidityMs: 60_000 },
      { maxValidityMs: 50 },
      { maxValidityMs: LIMITS.maxTtlMs, tokenRetentionMs: LIMITS.maxTokenRetentionMs },
      { quorum: 3, clockSkewMs: 0, driftPpm: 0 },
      { maxRetryDelayMs: 10 },
      { waitMs: LIMITS.maxWaitMs, driftPpm: LIMITS.maxDriftPpm },
      { ttlMs: undefined, logger: undefined },
    ]) {
      expect(() => createLocker({ backends: three(), ...options } as never)).not.toThrow();
    }
    expect(DEFAULTS.restartGuard).toBe("on");
  });
});

describe("acquire, tryAcquire and withLock reject", () => {
  test.each([
    ["", "non-empty string"],
    ["x".repeat(513), "512 bytes"],
    ["ü".repeat(257), "512 bytes"],
    ["a\ud800b", "surrogate"],
    ["\udc00", "surrogate"],
    [5, "a string"],
    [undefined, "a string"],
    [null, "a string"],
    [{}, "a string"],
  ])("the key %o", async (key, rule) => {
    const { stage, locker, links } = await startedStage();
    const before = links[0]?.calls.acquire;
    for (const call of [
      () => locker.acquire(key as string),
      () => locker.tryAcquire(key as string),
      () => locker.withLock(key as string, () => 1),
    ]) {
      const error = await stage.error(call());
      expect(error.code).toBe("INVALID_KEY");
      expect(error.message).toContain(rule);
      expect(error.message.length).toBeLessThan(250);
    }
    expect(links[0]?.calls.acquire).toBe(before);
  });

  test.each(["x".repeat(512), "😀", "a b\n\0", "{tag}:f", "ü".repeat(256), "constructor", "__proto__"])(
    "not the key %o",
    async (key) => {
      const { stage, locker } = await startedStage();
      const lease = await stage.wait(locker.acquire(key));
      expect(lease.key).toBe(key);
      expect((await stage.wait(tryWithDetails(locker, key))).acquired).toBe(false);
      await stage.wait(lease.release());
    },
  );

  test.each([
    ...[0, 49, 1.5, Number.NaN, -1, 86_400_001, "5s", null].map((ttlMs) => ["ttlMs", { ttlMs }] as const),
    ...[-1, 0.5, Number.NaN, "1m", null].map((waitMs) => ["waitMs", { waitMs }] as const),
    ...[{}, "stop", null, new AbortController()].map((signal) => ["signal", { signal }] as const),
    ...[1, "yes", null].map((keepAlive) => ["keepAlive", { keepAlive }] as const),
    ["ttl", { ttl: 5 }] as const,
    ["options", null] as const,
    ["options", 5] as const,
  ])("%s: %o", async (option, options) => {
    const { stage, locker } = await startedStage();
    for (const call of [
      () => locker.acquire("key", options as never),
      () => locker.tryAcquire("key", options as never),
      () => locker.withLock("key", options as never, () => 1),
    ]) {
      const error = (await stage.error(call())) as InvalidOptionError;
      expect(error.code).toBe("INVALID_OPTION");
      expect(error.option).toBe(option);
    }
  });

  test("a wait in tryAcquire, and a withLock without a job", async () => {
    const { stage, locker } = await startedStage();
    expect((await stage.error(locker.tryAcquire("key", { waitMs: 5 } as never))).message).toContain(
      "use acquire",
    );
    expect((await stage.error(locker.withLock("key", {}, undefined as never))).message).toContain(
      "callback must be",
    );
  });
});

test.each<[string, string, (locker: Locker) => Promise<unknown>]>([
  ["withLock", "withLock", (locker) => locker.withLock("key", (() => 1) as never, { ttlMs: 5_000 } as never)],
  ["bootstrap", "force", ({ admin }) => admin.bootstrap({ force: "no" as never })],
])("%s rejects a wrong argument as %s, before any request", async (_, option, call) => {
  const stage = createStage();
  const { locker, links } = stage.client();
  expect(await stage.error(call(locker))).toMatchObject({ code: "INVALID_OPTION", option });
  expect(links[0]?.calls).toMatchObject({ acquire: 0, read: 0 });
});

test("a lock lasts longer by default where it has to outlive the election of a Consul cluster", () => {
  const ttlOf = (backends: readonly Backend[], more = {}): number =>
    resolveOptions({ backends, ...more }).ttlMs;
  const one = consul("http://127.0.0.1:1");
  expect(ttlOf([one])).toBe(30_000);
  expect(ttlOf([one], { maxValidityMs: 20_000 })).toBe(20_000);
  expect(ttlOf([one], { ttlMs: 5_000 })).toBe(5_000);
  expect(ttlOf([one, memory(), memory()])).toBe(DEFAULTS.ttlMs);
});
