/** No error shows a password, however it is printed. */
import { inspect } from "node:util";
import { pino } from "pino";
import { describe, expect, test } from "vitest";
import { consul } from "../../../src/backends/consul.js";
import { etcd } from "../../../src/backends/etcd.js";
import { memcached } from "../../../src/backends/memcached.js";
import { mongodb } from "../../../src/backends/mongodb.js";
import { mysql } from "../../../src/backends/mysql.js";
import { postgres } from "../../../src/backends/postgres.js";
import { redis } from "../../../src/backends/redis.js";
import { sqlite } from "../../../src/backends/sqlite.js";
import { zookeeper } from "../../../src/backends/zookeeper.js";
import {
  BackendError,
  InvalidKeyError,
  InvalidOptionError,
  LockHeldError,
} from "../../../src/core/errors/errors.js";
import { createLocker } from "../../../src/core/api/create-locker.js";
import { sentenceWithoutPasswords, withoutPasswords } from "../../../src/core/errors/secrets.js";

const PASSWORD = "CORRECT-HORSE";
const ADDRESSES = [
  `redis://:${PASSWORD}@host`,
  `redis://:${PASSWORD}%40%2F@host:6379/2`,
  `redis://app:1@/${PASSWORD}@host`,
  `redis://app:${PASSWORD}`,
  `redis://app:${PASSWORD}/2`,
  `postgres://host/data?user=app&password=${PASSWORD}`,
  `mongodb://host/?tls=true&tlsCertificateKeyFilePassword=${PASSWORD}`,
  `host=db user=app password=${PASSWORD}`,
  `{"host":"db","password":"${PASSWORD}"}`,
  `redis://:${PASSWORD}@a,redis://:${PASSWORD}@b`,
  `redis://${"long".repeat(20)}:${PASSWORD}@host`,
];

/** All that a log or a person may make of an error. */
function printed(error: unknown): string {
  const lines: string[] = [];
  const logger = pino({}, { write: (line: string) => void lines.push(line) });
  logger.error(error);
  logger.error({ err: error, error });
  const { message, stack } = error as Error;
  const deep = inspect(error, { depth: 20, showHidden: true });
  return [String(error), message, stack, deep, JSON.stringify(error), ...lines].join("\n");
}

function thrownBy(call: () => unknown): unknown {
  try {
    call();
  } catch (error) {
    return error;
  }
  throw new Error("nothing was thrown");
}

describe("an address where something else belongs", () => {
  const adapters = { redis, postgres, mysql, mongodb, etcd, consul, zookeeper, memcached, sqlite };
  const calls = Object.entries({
    ...adapters,
    "createLocker backends": (backends: never) => createLocker({ backends }),
    "createLocker backend": (backend: never) => createLocker({ backends: [backend] }),
    "a key": (key: never) => {
      throw new InvalidKeyError("shorter", key);
    },
  });
  test.each(calls)("shows no password in the error of %s", (_, call) => {
    for (const given of [...ADDRESSES, { host: "a", password: PASSWORD }, new URL(ADDRESSES[0] ?? "")]) {
      const text = printed(thrownBy(() => call(given as never)));
      expect(text, inspect(given)).not.toContain(PASSWORD);
    }
  });

  test("shows no value of an option that is none", () => {
    const options = { backends: [], password: PASSWORD };
    expect(printed(thrownBy(() => createLocker(options)))).not.toContain(PASSWORD);
  });
});

describe("an error of a client", () => {
  test("becomes a cause without what it carries of the login, and stays one of its class", () => {
    class ReplyError extends Error {
      override readonly name = "ReplyError";
    }
    const sent = { command: { name: "hello", args: ["3", "AUTH", "app", PASSWORD] } };
    // The owner of a lock is as good as a password for it.
    const shown = { sql: `owner = x'${PASSWORD}'`, detail: `(k, ${PASSWORD})`, where: `$1 = ${PASSWORD}` };
    const reply = Object.assign(new ReplyError("WRONGPASS"), { code: "E1" }, sent, shown);
    const outer = new Error("not connected", { cause: reply });
    const where = { backend: "a", detail: `it refused redis://app:${PASSWORD}@a` };
    const error = new BackendError("BACKEND_AUTH", where, outer);
    expect(printed(error)).not.toContain(PASSWORD);
    const { cause } = error.cause as Error;
    expect(cause).toBeInstanceOf(ReplyError);
    expect(cause).toMatchObject({ message: "WRONGPASS", code: "E1", stack: reply.stack });
    expect(reply.command.args, "the client's own error is left alone").toContain(PASSWORD);
  });

  test("is the cause itself where it carries nothing", () => {
    const reset = Object.assign(new Error("reset"), { code: "ECONNRESET" });
    expect(new BackendError("BACKEND_DISCONNECTED", { backend: "a", detail: "x" }, reset).cause).toBe(reset);
  });
});

describe("what is no password", () => {
  test.each([
    "redis://a.internal:6379/2?prefix=locks",
    "mongodb://a:1,b:2/?replicaSet=rs0",
    "redis://[::1]:6379",
    "redis://[fe80::1%eth0]",
    "invoice:42",
    "mail:bob@example.com",
    "10 secs",
  ])("is shown: %s", (text) => {
    expect(withoutPasswords(text)).toBe(text);
    expect(sentenceWithoutPasswords(`got "${text}"; see http://x/y`)).toBe(`got "${text}"; see http://x/y`);
    expect(new InvalidOptionError("o", "right", text).value).toBe(text);
  });

  test("leaves the key in a message as it is", () => {
    const data = { votes: [], attempts: 1, waitedMs: 0, retryAfterMs: 1 };
    expect(new LockHeldError({ key: "mail:bob@example.com", ...data }).message).toContain("bob@example.com");
  });
});
