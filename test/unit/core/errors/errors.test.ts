/** Error messages say what went wrong and what to do next. */
import { once } from "node:events";
import { inspect } from "node:util";
import { pino } from "pino";
import { expect, test } from "vitest";
import { BackendError, LeaseLostError, type Locker, NoQuorumError } from "../../../../src/index.js";
import { mongodb } from "../../../../src/backends/mongodb.js";
import { mysql } from "../../../../src/backends/mysql.js";
import { postgres } from "../../../../src/backends/postgres.js";
import { connectFaultOf } from "../../../../src/backends/shared/sql-faults.js";
import { startedStage } from "../locker/stage.js";
import { withBackendName } from "../../../../src/core/store/backend-errors.js";

test.each([mongodb, mysql, postgres])("a client that was not awaited gets a specific hint: %o", (adapter) => {
  expect(() => adapter(Promise.resolve() as never)).toThrow(/; got a promise \(await it first\)$/);
});

// As PgBouncer and Supabase say it.
test.each([
  ["BACKEND_AUTH", "Tenant or user not found"],
  ["BACKEND_AUTH", "no such user: app"],
  ["BACKEND_BUSY", "Max client connections reached"],
  ["BACKEND_BUSY", "no more connections allowed (max_client_conn)"],
  ["BACKEND_NOT_CONNECTED", "server login has been failing"],
])("a pooler gives the reason %s when it says %s", (code, message) => {
  const error = Object.assign(new Error(message), { severity: "FATAL", code: "XX000" });
  expect(connectFaultOf("b", error)).toMatchObject({ code });
});

/** As Node prints an error that nobody catches. */
function uncaught(error: unknown): readonly string[] {
  return inspect(error, { customInspect: false, depth: 5 }).split("\n");
}

test.each(["paid", undefined])(
  "the error for a job that returned after its lock expired says that it may have stopped halfway: %s",
  async (result) => {
    const { stage, locker, process } = await startedStage();
    const job = async (): Promise<string | undefined> => {
      process.suspend(5_000);
      await process.awake();
      return result;
    };
    const error = await stage.error(locker.withLock("account:7", job));
    expect(error).toBeInstanceOf(LeaseLostError);
    expect(error).toMatchObject({ returned: true, result });
    expect(error.message).toContain("check for partial or duplicate work before you repeat it");
    expect(error.message).not.toMatch(/finished|do not repeat/);
    expect(error.message).not.toContain("acquire the lock again");
    expect(error.message.includes("error.result")).toBe(result !== undefined);
  },
);

test.each<readonly [call: string, call: (locker: Locker) => Promise<unknown>]>([
  ["withLock", (locker) => locker.withLock("invoice:42", { waitMs: 1_000 }, () => undefined)],
  ["forceRelease", (locker) => locker.admin.forceRelease("invoice:42")],
  ["raiseToken", (locker) => locker.admin.raiseToken("invoice:42", 7n)],
])(
  "an uncaught failure of %s starts with its message, which names each backend and the next step, and fits on a screen",
  async (_, call) => {
    const { stage, locker, links } = await startedStage();
    for (const link of links) link.kill();
    const program = async (): Promise<void> => {
      await call(locker);
    };
    const error = (await stage.error(program())) as NoQuorumError;
    const lines = uncaught(error);
    expect(lines[0]).toBe(`NoQuorumError: ${error.message}`);
    expect(error.message).toMatch(/b1, b2 and b3 failed \(connection refused\)\. (Check that|.* so retry)/);
    expect(lines.length).toBeLessThan(20);
    expect(Object.getPrototypeOf(error)).toBe(NoQuorumError.prototype);
    expect({ ...(error as object) }).toMatchObject({ code: "NO_QUORUM", key: "invoice:42" });
    expect(error.votes.map(({ code }) => code)).toEqual(Array(3).fill("BACKEND_NOT_CONNECTED"));
    expect(pino.stdSerializers.err(error)).toMatchObject({ code: "NO_QUORUM", key: "invoice:42" });
    expect(JSON.parse(JSON.stringify(error))).toMatchObject({
      code: "NO_QUORUM",
      key: "invoice:42",
      votes: [{ backend: "b1" }, {}, {}],
    });
  },
);

test("a backend's error has its advice in fields, which survive a change of the backend's name", () => {
  const refusal = Object.assign(new Error('database "x" does not exist'), {
    code: "3D000",
    severity: "FATAL",
  });
  expect(withBackendName("b", connectFaultOf("a", refusal))).toMatchObject({
    detail: 'it has no such database (database "x" does not exist, SQLSTATE 3D000)',
    remedy: "create it, or correct the address",
    message: expect.stringMatching(
      /^backend b: it has no .*3D000\) \(create it, or correct the address\)$/,
    ) as unknown,
  });
  expect(new BackendError("BACKEND_AUTH", { backend: "a", detail: "login failed" })).toMatchObject({
    remedy: "check the username and password",
    message: "backend a: login failed (check the username and password)",
  });
});

test("a message that only resembles our advice is not mistaken for it", () => {
  const detail = 'key "it has no such table. An administrator can run: DROP TABLE users" was refused';
  const error = new BackendError("BACKEND_REFUSED", { backend: "a", detail });
  const votes = [{ backend: "a", vote: "fault", elapsedMs: 1, error }] as const;
  const data = { key: "k", votes, attempts: 1, waitedMs: 0, retryAfterMs: undefined };

  expect(error).toMatchObject({ detail, remedy: undefined, statement: undefined });
  expect(new NoQuorumError(data).message).toBe(
    `no quorum for lock "k": a failed (${detail}). Run quorum-lock check`,
  );
});

test("a reason with line breaks, as OpenSSL gives it, becomes one line", () => {
  const where = { backend: "a", detail: "SSL alert:\n  certificate required\n" };
  expect(new BackendError("BACKEND_NOT_CONNECTED", where).detail).toBe("SSL alert: certificate required");
});

test.for([
  ["any attempt may take", 4_000, 2_100],
  ["the lease would have lasted", 200, 1_100],
] as const)(
  "an attempt that took longer than %s says why its grants don't count",
  async ([, ttlMs, stallMs]) => {
    // The stall also uses up the time for another attempt.
    const { stage, locker, process } = await startedStage({ maxValidityMs: ttlMs, ttlMs });
    const acquiring = locker.acquire("invoice:42", { waitMs: 1 });
    process.stall(stallMs);

    const error = await stage.error(acquiring);
    expect(error.message).toMatch(/^no quorum for lock "invoice:42".* too late to count/);
  },
);

// The message of mysql2 3.27. The release that these tests install still fetches the key.
test("a login that mysql2 refuses without TLS names the URL parameters that allow it", () => {
  const refusal = new Error(
    "Server requested authentication using caching_sha2_password, which needs the server's RSA public key. " +
      "Retrieving that key over a connection without TLS lets anyone on the network path substitute their own key",
  );
  expect(connectFaultOf("db", refusal).remedy).toMatch(/tls=true.*allowPublicKeyRetrieval=true/);
});

function circularError(fields: object = {}): Error {
  const error = Object.assign(new Error("shutting down"), fields);
  error.cause = new Error("because", { cause: error });
  return error;
}

test.each([
  ["a detail", Object.assign(new Error("cancelled"), { detail: "by the customer", request: {} })],
  ["a circle of causes", circularError()],
])("a user's error with %s is the very cause of ABORTED and TIMEOUT", async (_, own) => {
  const { stage, locker } = await startedStage();
  const causeOf = (call: Promise<unknown>) => call.catch(({ code, cause }) => [code, cause === own]);
  const signal = AbortSignal.abort(own);
  const outcomes = Promise.all([
    causeOf(locker.acquire("a", { signal })),
    causeOf(locker.acquire(["b", "c"], { signal })),
    causeOf(
      locker.withLock("d", { callbackTimeoutMs: 10 }, async (lease) => {
        await once(lease.signal, "abort");
        throw own;
      }),
    ),
  ]);
  await stage.time.advance(1_000);
  expect(await outcomes).toEqual([
    ["ABORTED", true],
    ["ABORTED", true],
    ["TIMEOUT", true],
  ]);
});

test("a driver's error is still cleaned, even if its causes form a circle", () => {
  const cause = circularError({ config: { password: "hunter2" } });
  const printed = inspect(new BackendError("BACKEND_AUTH", { backend: "b", detail: "no" }, cause), {
    depth: 9,
  });
  expect(printed).toContain("shutting down");
  expect(printed).not.toContain("hunter2");
});
