/** Objects that people pass in place of a client are refused at once, with what to pass instead. */
import { createRequire } from "node:module";
import { Redis } from "ioredis";
import { createClient as createClient4 } from "redis-4";
import { createClient } from "redis";
import { expect, test } from "vitest";
import { redis, type RedisLike } from "../../../../src/backends/redis.js";
import { redisGuard } from "../../../../src/guard/redis.js";
import { InvalidOptionError } from "../../../../src/core/errors/errors.js";

interface OldPackage {
  createClient(options: object): object & { on(event: string, listener: () => void): void };
}

/** It has no types. */
const { createClient: createClient3 } = createRequire(import.meta.url)("redis-3") as OldPackage;

/** A substitute for a client whose package isn't installed here. */
function withMethods(...names: readonly string[]): object {
  return Object.fromEntries(names.map((name) => [name, () => undefined]));
}

const TOO_OLD: Readonly<Record<string, () => unknown>> = {
  "redis 3": () => {
    const client = createClient3({ port: 1, retry_strategy: () => undefined });
    client.on("error", () => undefined);
    return client;
  },
  "redis 4": () => createClient4({ password: "secret" }),
  "redis 4 with legacyMode": () => createClient4({ legacyMode: true }),
};

test.for(Object.entries(TOO_OLD))("%s is refused with the version that works", ([, make]) => {
  const refusal = { code: "MISSING_PACKAGE", message: expect.stringContaining("needs redis 5 or later") };
  expect(() => redis(make() as RedisLike)).toThrow(expect.objectContaining(refusal));
});

test("the guard refuses redis 3 before it sends a write", () => {
  expect(() => redisGuard(TOO_OLD["redis 3"]?.() as never)).toThrow("redis 4 or later");
});

const CASES: Readonly<Record<string, () => unknown>> = {
  "the legacy() of redis 5 and 6": () => createClient().legacy(),
  "ioredis-mock": () => withMethods("evalsha", "duplicate", "on"),
  "@upstash/redis": () => withMethods("evalsha", "eval"),
  "a promise of a client": async () => undefined,
  options: () => ({ host: "127.0.0.1", password: "secret" }),
  "an address": () => "redis://:secret@127.0.0.1",
  "the class": () => Redis,
};

for (const [name, make] of Object.entries(CASES)) {
  test(`${name} is refused, and no password is shown`, () => {
    let refused: unknown;
    try {
      redis(make() as RedisLike);
    } catch (error) {
      refused = error;
    }
    expect(refused).toBeInstanceOf(InvalidOptionError);
    expect((refused as Error).message).toMatch(/must be an ioredis client, or .* redis 5 or later/);
    expect(JSON.stringify(refused) + String(refused)).not.toContain("secret");
  });
}
