import { expect, test } from "vitest";
import {
  BackendError,
  NoQuorumError,
  QuarantinedError,
  type BackendErrorCode,
  type VoteReport,
} from "../../../../src/index.js";

type Vote = (backend: string) => VoteReport;

const voted =
  (vote: VoteReport["vote"], more?: Partial<VoteReport>): Vote =>
  (backend) => ({ backend, vote, elapsedMs: 1, ...more });
const failed =
  (code: BackendErrorCode, detail: string, cause?: Error): Vote =>
  (backend) =>
    voted("fault", { code, error: new BackendError(code, { backend, detail }, cause) })(backend);

const WRONG_PASSWORD = failed("BACKEND_AUTH", "wrong password");
const DEAD = failed("BACKEND_NOT_CONNECTED", "ECONNREFUSED", new Error("ECONNREFUSED"));

const CAUSES: readonly (readonly [Vote, reason: string, remedy: string])[] = [
  [WRONG_PASSWORD, "failed (wrong password)", "Check the username and password"],
  [DEAD, "failed (ECONNREFUSED)", "Check that the server"],
  [failed("BACKEND_TIMEOUT", "timed out after 2s"), "did not respond in time", "Check that the server"],
  [voted("quarantined", { cause: "eviction" }), "ran out of memory and evicted keys", "Move the locks"],
  [voted("quarantined", { remainingMs: 12_000 }), "may have lost locks", "Wait up to 12s"],
];
const PAIRS = CAUSES.flatMap((one) => CAUSES.map((other) => [one, other] as const));

const messageOf = (...votes: readonly VoteReport[]): string => new NoQuorumError({ key: "k", votes }).message;

test.each([NoQuorumError, QuarantinedError])(
  "a $name names every backend that is out, and says each reason and each remedy once",
  (Failure) => {
    for (const [one, other] of PAIRS) {
      const votes = [one[0]("b1"), voted("granted")("b2"), other[0]("b3")];
      const { message } = new Failure({ key: "k", votes });

      const reasons = one === other ? [`b1 and b3 ${one[1]}`] : [`b1 ${one[1]}`, `b3 ${other[1]}`];
      for (const part of [...reasons, one[2], other[2]]) expect(message.split(part), message).toHaveLength(2);
      expect(message).not.toContain("b2");
      expect(message.length).toBeLessThan(300);
    }
  },
);

test("faults that only differ in their address share a reason, and a single one keeps its address", () => {
  const refused = (host: string): VoteReport =>
    failed("BACKEND_NOT_CONNECTED", `connect ECONNREFUSED ${host}:6379`)(host);
  const unknown = failed("BACKEND_NOT_CONNECTED", "getaddrinfo ENOTFOUND cache")("c");
  expect(messageOf(refused("a"), unknown, refused("b"))).toContain(
    ": a and b failed (connect ECONNREFUSED); c failed (getaddrinfo ENOTFOUND cache). Check",
  );
});

test("a hint on TLS is given beside the remedy for another backend's fault", () => {
  const untrusted = failed("BACKEND_NOT_CONNECTED", "self-signed certificate");
  expect(messageOf(WRONG_PASSWORD("a"), untrusted("b"))).toMatch(/Check the username .* set tls\.ca/);
});

test("a statement comes last, whichever backend needs it", () => {
  const error = new BackendError("BACKEND_NO_PERMISSION", {
    backend: "a",
    detail: "denied",
    statement: "GRANT ALL",
  });
  const waiting = voted("quarantined", { remainingMs: 12_000 });
  expect(messageOf(voted("fault", { error })("a"), DEAD("b"), waiting("c"))).toMatch(
    /Check that the server .* Wait up to 12s.* An administrator can run: GRANT ALL$/,
  );
});

test("an error only says when locking resumes if nothing restarts a quarantine", () => {
  const waiting = voted("quarantined", { remainingMs: 12_000 })("a");
  const messageBeside = (vote: Vote): string =>
    new QuarantinedError({ key: "k", votes: [waiting, vote("b")], retryAfterMs: 12_000 }).message;
  expect(messageBeside(DEAD)).toMatch(/\. Locking resumes in 12s$/);
  expect(messageBeside(voted("quarantined", { cause: "eviction" }))).not.toContain("resumes");
  expect(messageOf(waiting, DEAD("b"), DEAD("c"))).not.toContain("resumes");
});

test("a lost minimum hold doesn't hide another backend's quarantine", () => {
  const votes = [voted("quarantined", { cause: "hold" })("a"), voted("quarantined")("b")];
  expect(new QuarantinedError({ key: "k", votes }).message).toMatch(/records on a don't.* b may have lost/);
});

test("a call's own next step replaces the general advice, but not a known fix", () => {
  const messageFor = (vote: Vote): string =>
    new NoQuorumError({ key: "k", votes: [vote("x")] }, { nextStep: "run init" }).message;
  expect(messageFor(DEAD)).toMatch(/\. Run init$/);
  expect(messageFor(WRONG_PASSWORD)).toMatch(/\. Check the username and password$/);
});

test("no backend is blamed for a request that this process didn't send", () => {
  const votes = [failed("BACKEND_NOT_SENT", "too many requests are in flight")("x")];
  expect(new NoQuorumError({ key: "k", votes }).message).toBe(
    'no quorum for lock "k": too many requests are in flight. Request fewer locks at once',
  );
});
