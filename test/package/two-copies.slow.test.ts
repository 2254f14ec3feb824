/**
 * A process may load the package more than once: npm workspaces, a bundle beside node_modules,
 * `jest.resetModules()`. Here `src` is one copy and `dist` the other, so that no class and no variable of a
 * module is shared.
 */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import * as memoryAdapter from "../../src/backends/memory.js";
import { partsOf } from "../../src/core/runtime/lease-parts.js";
import * as guard from "../../src/guard/http.js";
import { endOf, leadershipOf } from "../../src/guard/shared/lease.js";
import * as ours from "../../src/index.js";
import { loseLease } from "../../src/testing/index.js";

const other = <Module>(path: string): Promise<Module> =>
  import(new URL(`../../dist/${path}`, import.meta.url).href) as Promise<Module>;

const theirs = await other<typeof ours>("index.js");
const { memory } = memoryAdapter;
const { memory: theirMemory } = await other<typeof memoryAdapter>("backends/memory.js");

const LEASE = { key: "k", token: 1 };
const CAUSE = new Error("why");

/** One of every class, from the fewest arguments that compile. */
const MADE = [
  new theirs.InvalidOptionError("ttlMs", "a number", "1"),
  new theirs.InvalidKeyError("a string", 1),
  new theirs.InvalidConfigError({ kind: "variable", name: "HOME" }, "set", "nothing"),
  new theirs.MissingPackageError(["yaml"]),
  new theirs.SameBackendError(["a", "b"]),
  new theirs.DeploymentMismatchError("a", { cause: CAUSE }),
  new theirs.BackendError("BACKEND_TIMEOUT", { backend: "a", detail: "no answer" }),
  new theirs.LockHeldError("k"),
  new theirs.NoQuorumError("k"),
  new theirs.QuarantinedError("k"),
  new theirs.AbortedError("k"),
  new theirs.ClosedError(),
  new theirs.LeaseLostError(LEASE),
  new theirs.TimeoutError({ key: "k", timeoutMs: 1 }),
  new theirs.StaleTokenError("k", { token: 1, highest: 2 }),
  new theirs.NoTransactionError("checkPostgresToken"),
  new theirs.MarkTableMissingError("marks", { existingTable: "shop.marks" }),
  new theirs.InvalidHeadersError("Fencing-Key"),
  new theirs.MarkCorruptError("k", "marks"),
  new theirs.DocumentMissingError("k", "accounts"),
  new theirs.GuardBlockedError("k"),
  new theirs.RolledBackError("k"),
  new theirs.OutcomeUnknownError("k"),
];

test("every error publishes its own constructor, and composes a whole message", () => {
  const declarations = readFileSync(
    new URL("../../dist/lib/commonjs/parts/errors.d.ts", import.meta.url),
    "utf8",
  );
  for (const { name, message } of MADE) {
    // Without one, TypeScript would offer the base class's, which takes other arguments.
    expect(new RegExp(`^declare class ${name} .*?^}`, "ms").exec(declarations)?.[0]).toContain(
      "constructor(",
    );
    expect(message).not.toMatch(/undefined|NaN|\[object|: $/);
  }
  expect(new ours.LockHeldError({ key: "k", retryAfterMs: 5 })).toMatchObject({
    key: "k",
    retryAfterMs: 5,
    votes: [],
    splitVote: false,
  });
});

test("an error is an instance of its class in every copy, and of no other class", () => {
  const classes = Object.entries(ours).filter(([name]) => name.endsWith("Error")) as [string, never][];
  expect(classes).toHaveLength(MADE.length + 1);
  for (const error of MADE) {
    expect(Object.getPrototypeOf(error)).not.toBe(Reflect.get(ours, error.name).prototype);
    const found = classes.filter(([, its]) => (error as unknown) instanceof its).map(([name]) => name);
    expect(found.sort()).toEqual([error.name, "QuorumLockError"].sort());
  }
});

test("another library's error is not one of ours, whatever its code", () => {
  const foreign = Object.assign(new Error("closed"), { code: "CLOSED" });
  expect(foreign).not.toBeInstanceOf(ours.ClosedError);
  expect(foreign).not.toBeInstanceOf(ours.QuorumLockError);
  class OfTheUser extends ours.ClosedError {}
  expect(new theirs.ClosedError()).not.toBeInstanceOf(OfTheUser);
  expect(new OfTheUser()).toBeInstanceOf(ours.ClosedError);
});

test("the code of a fault reaches the locker from a backend of another copy", async () => {
  const full = (name: string): ours.Backend => {
    const backend = theirMemory({ name });
    const fault = new theirs.BackendError("BACKEND_OUT_OF_MEMORY", { backend: name, detail: "full" });
    return {
      ...backend,
      client: {},
      open: (deployment) => ({ ...backend.open(deployment), read: () => Promise.reject(fault) }),
    };
  };
  const locker = ours.createLocker({ backends: [memory(), full("b"), full("c")], restartGuard: "off" });
  const refusal = await locker.tryAcquire("key").catch((error: unknown) => error);
  await locker.close();
  const votes = expect.arrayContaining([expect.objectContaining({ code: "BACKEND_OUT_OF_MEMORY" })]);
  expect(refusal).toMatchObject({ code: "NO_QUORUM", votes });
});

test("lockers of two copies exclude each other", async () => {
  const backends = [memory({ name: "a" }), theirMemory({ name: "b" }), theirMemory({ name: "c" })];
  const one = ours.createLocker({ backends });
  const two = theirs.createLocker({ backends });
  const lease = await one.acquire("key");
  await expect(two.acquire("key", { waitMs: 0 })).rejects.toBeInstanceOf(ours.LockHeldError);
  expect(await lease.release()).toBe("released");
  expect((await two.acquire("key")).token).toBeGreaterThan(lease.token);
  await Promise.all([one.close(), two.close()]);
});

test("a handler answers the refusal of a guard of another copy", () => {
  expect(guard.toProblem(new theirs.StaleTokenError("k", { token: 1, highest: 2 }))).toMatchObject({
    status: 412,
  });
});

test("one copy knows that the callback of another has thrown after a loss", async () => {
  const locker = theirs.createLocker({ backends: [theirMemory()] });
  locker.on("warning", () => undefined);
  const outcome = locker.withLock("key", () => {
    void locker.close();
    throw new Error("canceled");
  });
  await expect(outcome).rejects.toSatisfy(ours.isLockLost);
});

test.for(["index.js", "lib/commonjs/index.js"])(
  "the guards and loseLease reach a leader's lease from dist/%s",
  async (entry) => {
    const { createLocker } = await other<typeof ours>(entry);
    const backend = await other<typeof memoryAdapter>(entry.replace("index", "backends/memory"));
    await using locker = createLocker({ backends: [backend.memory()] });
    const rejections: unknown[] = [];
    locker.on("writeRejected", ({ key }) => rejections.push(key));
    locker.on("warning", () => undefined);

    const stop = new AbortController();
    const seen: unknown[] = [];
    await locker.runAsLeader("k", { signal: stop.signal }, async (lease) => {
      seen.push(leadershipOf(lease)?.signal === lease.signal);
      for (const { reporter } of partsOf(lease) ?? [])
        reporter.onWriteRejected({ key: "k", code: "STALE_TOKEN" } as never);
      await loseLease(lease);
      seen.push(lease.remainingMs, endOf(lease)?.cause);
      stop.abort();
    });
    expect(seen).toMatchObject([true, 0, { code: "LEASE_LOST", reason: "revoked" }]);
    expect(rejections).toEqual(["k"]);
  },
);
