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

/** From the most to the least useful to an operator. */
const CAUSES: readonly (readonly [Vote, says: string])[] = [
  [WRONG_PASSWORD, "x failed (wrong password). Check the username and password"],
  [DEAD, "x failed (ECONNREFUSED)"],
  [failed("BACKEND_TIMEOUT", "timed out after 2s"), "x did not respond in time. Check that the server"],
  [voted("quarantined", { cause: "eviction" }), "x ran out of memory and evicted keys. Move the locks"],
  [voted("quarantined", { remainingMs: 12_000 }), "x may have lost locks"],
];
const PAIRS = CAUSES.flatMap(([main, says], i) =>
  CAUSES.slice(i + 1).map(([other]) => ({ main, says, other })),
);

test.each([NoQuorumError, QuarantinedError])(
  "a $name has two short sentences, which name what an operator can fix, whatever the order of the backends",
  (Failure) => {
    for (const { main, says, other } of PAIRS) {
      const votes = [other("y"), voted("granted")("z"), main("x")];
      for (const inOrder of [votes, votes.toReversed()]) {
        const { message } = new Failure({ key: "k", votes: inOrder, retryAfterMs: 12_000 });
        expect(message).toContain(`: ${says}`);
        expect(message).toMatch(/^[^.:;]+: [^.:;]+\. [A-Z][^.:;]+$/);
        expect(message.length).toBeLessThan(200);
      }
    }
  },
);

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
