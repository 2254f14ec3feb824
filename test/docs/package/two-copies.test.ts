/**
 * A process may load the package more than once: npm workspaces, a bundle beside node_modules,
 * `jest.resetModules()`. Here `src` is one copy and `dist` the other, so that no class and no variable of a
 * module is shared.
 */
import type { IncomingMessage, ServerResponse } from "node:http";
import { expect, test } from "vitest";
import * as memoryAdapter from "../../../src/backends/memory.js";
import type * as errors from "../../../src/core/errors/errors.js";
import * as guard from "../../../src/guard/http.js";
import * as ours from "../../../src/index.js";

const other = <Module>(path: string): Promise<Module> =>
  import(new URL(`../../../dist/${path}`, import.meta.url).href) as Promise<Module>;

const theirs = await other<typeof ours>("index.js");
const theirErrors = await other<typeof errors>("core/errors/errors.js");
const theirGuard = await other<typeof guard>("guard/http.js");
const { memory } = memoryAdapter;
const { memory: theirMemory } = await other<typeof memoryAdapter>("backends/memory.js");

const REFUSAL = { key: "k", votes: [], attempts: 1, waitedMs: 0, retryAfterMs: undefined };
const LEASE = { key: "k", token: 1 };
const CAUSE = new Error("why");

/** One of every class. */
const MADE = [
  new theirErrors.InvalidOptionError("ttlMs", "a number", "1"),
  new theirErrors.InvalidKeyError("a string", 1),
  new theirErrors.InvalidConfigError({ kind: "variable", name: "HOME" }, "set", "nothing"),
  new theirErrors.MissingPackageError(["yaml"], "a file needs", { cause: CAUSE }),
  new theirErrors.SameBackendError(["a", "b"], "the same server"),
  new theirErrors.DeploymentMismatchError("a", { cause: CAUSE }),
  new theirErrors.BackendError("BACKEND_TIMEOUT", { backend: "a", detail: "no answer" }),
  new theirErrors.LockHeldError(REFUSAL),
  new theirErrors.NoQuorumError(REFUSAL),
  new theirErrors.QuarantinedError(REFUSAL),
  new theirErrors.AbortedError("k", CAUSE),
  new theirErrors.ClosedError(),
  new theirErrors.ShutdownError("k"),
  new theirErrors.NestedRunError("charge", "billing"),
  new theirErrors.LeaseLostError(LEASE, "expired"),
  new theirErrors.TimeoutError({ key: "k", timeoutMs: 1 }),
  new theirErrors.StaleTokenError("k", { token: 1, highest: 2 }),
  new theirErrors.NoTransactionError("guardPostgres"),
  new theirErrors.MarkTableMissingError(
    "marks",
    { statement: "CREATE TABLE", existingTable: undefined },
    CAUSE,
  ),
  new theirErrors.MarkCorruptError("k", "marks"),
  new theirErrors.DocumentMissingError("k", "accounts"),
  new theirErrors.GuardBlockedError("k", "Wait", CAUSE),
  new theirErrors.RolledBackError("k", { why: "a statement failed" }, CAUSE),
  new theirErrors.OutcomeUnknownError("k", "the reply was lost"),
];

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
  expect(new theirErrors.ClosedError()).not.toBeInstanceOf(OfTheUser);
  expect(new OfTheUser()).toBeInstanceOf(ours.ClosedError);
});

test("the code of a fault reaches the locker from a backend of another copy", async () => {
  const full = (name: string): ours.Backend => {
    const backend = theirMemory({ name });
    const fault = new theirErrors.BackendError("BACKEND_OUT_OF_MEMORY", { backend: name, detail: "full" });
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

test("a handler finds the lease that a guard of another copy let through, and answers its refusals", () => {
  const headers = { "fencing-key": "account", "fencing-token": "7" };
  const request = { headers } as unknown as IncomingMessage;
  const { middleware } = theirGuard.guardHttp({ marks: theirGuard.memoryMarks() });
  middleware(request, {} as ServerResponse, (error) => expect(error).toBeUndefined());
  expect(guard.fencingOf(request)).toEqual({ key: "account", token: 7 });
  expect(Object.keys(request)).toEqual(["headers"]);
  expect(guard.problemOf(new theirErrors.StaleTokenError("k", { token: 1, highest: 2 }))).toMatchObject({
    status: 412,
  });
});

test("a guard refuses with the metadata records of another copy", () => {
  const marks = theirGuard.memoryMarks();
  marks.advance({ key: "account", token: 8 });
  const answered: number[] = [];
  const response = {
    set statusCode(status: number) {
      answered.push(status);
    },
    setHeader: () => undefined,
    end: () => undefined,
  } as unknown as ServerResponse;
  const headers = { "fencing-key": "account", "fencing-token": "7" };
  const next = (): never => expect.fail("it let a stale token pass");
  guard.guardHttp({ marks }).middleware({ headers } as unknown as IncomingMessage, response, next);
  expect(answered).toEqual([412]);
});
