/** Objects that people pass in place of a client are refused at once, by name, with what to pass instead. */
import { createRequire } from "node:module";
import { Redis } from "ioredis";
import { createClient as createClient4 } from "redis-4";
import { createClient } from "redis";
import { expect, test } from "vitest";
import { redis, type RedisLike } from "../../../src/backends/redis.js";
import { InvalidOptionError } from "../../../src/core/errors/errors.js";

interface OldPackage {
  createClient(options: object): object & { on(event: string, listener: () => void): void };
}

/** It has no types. */
const { createClient: createClient3 } = createRequire(import.meta.url)("redis-3") as OldPackage;

/** A substitute for a client whose package isn't installed here. */
function withMethods(...names: readonly string[]): object {
  return Object.fromEntries(names.map((name) => [name, () => undefined]));
}

const CASES: Readonly<Record<string, readonly [make: () => unknown, words: RegExp]>> = {
  "redis 3": [
    () => {
      const client = createClient3({ port: 1, retry_strategy: () => undefined });
      client.on("error", () => undefined);
      return client;
    },
    /upgrade the redis package to version 5 or 6.*got "a redis 3 client"/,
  ],
  "redis 4": [() => createClient4(), /version 5 or 6.*got "a redis 4 client"$/],
  "redis 4 with legacyMode": [
    () => createClient4({ legacyMode: true }),
    /version 5 or 6.*got "a redis 4 client with legacyMode"/,
  ],
  "the legacy() of redis 5 and 6": [() => createClient().legacy(), /pass the client itself/],
  "ioredis-mock": [
    () => ({ ...withMethods("evalsha", "duplicate", "on"), data: new Map(), expires: new Map() }),
    /memory\(\) from quorum-lock\/memory.*got "an ioredis-mock client"/,
  ],
  "@upstash/redis": [
    () => ({ ...withMethods("evalsha", "eval"), opts: {}, client: {} }),
    /it speaks HTTP; use ioredis with the rediss:\/\/ address/,
  ],
  "Valkey GLIDE": [
    () => ({
      ...withMethods("customCommand", "invokeScript", "exec", "close"),
      config: { password: "secret" },
    }),
    /use ioredis .*got "a Valkey GLIDE client"/,
  ],
  "a queue of BullMQ": [
    () => ({ ...withMethods("on", "waitUntilReady"), opts: {}, client: Promise.resolve() }),
    /pass the ioredis client that it uses as its connection/,
  ],
  "a promise of a client": [async () => undefined, /a promise \(await it first\)/],
  options: [() => ({ host: "127.0.0.1", password: "secret" }), /pass new Redis\(options\)/],
  "an address": [() => "redis://:secret@127.0.0.1", /pass new Redis\(address\)/],
  "the class": [() => Redis, /pass what new Redis\(\) returns/],
};

for (const [name, [make, words]] of Object.entries(CASES)) {
  test(`${name} is refused, and no password is shown`, () => {
    let refused: unknown;
    try {
      redis(make() as RedisLike);
    } catch (error) {
      refused = error;
    }
    expect(refused).toBeInstanceOf(InvalidOptionError);
    expect((refused as Error).message).toMatch(words);
    expect(JSON.stringify(refused) + String(refused)).not.toContain("secret");
  });
}
