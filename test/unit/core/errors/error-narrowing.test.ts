/** The type assertions are checked by `npm run types`. */
import { expect, expectTypeOf, test } from "vitest";
import {
  ClosedError,
  LockHeldError,
  QuorumLockError,
  type AnyQuorumLockError,
  type ErrorCode,
} from "../../../../src/index.js";

test("checking the code narrows an error to its class", () => {
  const error: unknown = new LockHeldError({
    key: "k",
    votes: [],
    attempts: 1,
    waitedMs: 0,
    retryAfterMs: 7,
  });

  if (!(error instanceof QuorumLockError) || error.code !== "LOCK_HELD") expect.fail("not recognized");
  expectTypeOf(error).toEqualTypeOf<LockHeldError>();
  expect(error.retryAfterMs).toBe(7);
  expectTypeOf<AnyQuorumLockError["code"]>().toEqualTypeOf<ErrorCode>();
});

test("instanceof a subclass still narrows to that subclass", () => {
  const error: unknown = new ClosedError();

  if (!(error instanceof ClosedError)) expect.fail("not recognized");
  expectTypeOf(error).toEqualTypeOf<ClosedError>();
});
