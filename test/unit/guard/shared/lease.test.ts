import { expect, test } from "vitest";
import { fencingHeaders } from "../../../../src/guard/http.js";
import { checkLeases, endOf, stopOf } from "../../../../src/guard/shared/lease.js";
import { fc } from "../../../support/fast-check.js";
import { startedStage } from "../../core/locker/stage.js";
import { isTokenText, keys, outcomeOf, tokens, tokenTexts } from "../generators.js";

test("fencingHeaders refuses a lease on an array of keys, and advises one atomic write", async () => {
  const { stage, locker } = await startedStage();
  const error = await stage.error(
    locker.withLock(["a", "b", "c"], (lease) => fencingHeaders(lease as never)),
  );
  expect(error.code).toBe("INVALID_OPTION");
  expect(error.message).toMatch(/one lock key, and change it in one request/);
});

test.for([new Map(), {}, null])(
  "a lease with the tokens %o is refused, since nothing would be guarded",
  (tokens) => {
    expect(() => checkLeases({ tokens } as never)).toThrow(/lease.tokens must be a Map/);
  },
);

test("a lease that was sent as JSON doesn't count as ended, but the lease itself does", async () => {
  const { stage, locker } = await startedStage();
  const lease = await stage.wait(locker.acquire("k", { ttlMs: 60_000, keepAlive: false }));
  await stage.wait(lease.detach());

  expect(stopOf(JSON.parse(JSON.stringify(lease)))).toBeUndefined();
  expect(stopOf(lease)).toMatchObject({ why: "its lease has ended" });
});

test("the keys of a lease are guarded in the same order, however its holder lists them", () => {
  fc.assert(
    fc.property(fc.map(keys, tokens, { minKeys: 1 }), (all) => {
      const expected = [...all.keys()].sort().map((key) => ({ key, token: all.get(key) }));
      expect(checkLeases({ tokens: all })).toEqual(expected);
    }),
  );
});

test("a token's text is read exactly, or refused", () => {
  fc.assert(
    fc.property(tokenTexts, (token) => {
      const read = () => String(checkLeases({ key: "k", token })[0].token);
      expect(outcomeOf(read)).toBe(isTokenText(token) ? token : "INVALID_OPTION");
    }),
  );
});

test("a statement in place of the lease isn't shown, since it may contain a secret", () => {
  expect(() => checkLeases("SELECT 'hunter2'" as never)).toThrow(
    expect.objectContaining({ code: "INVALID_OPTION", message: expect.not.stringContaining("hunter2") }),
  );
});

test("an aborted signal stops a transaction, but doesn't end the lease", () => {
  const cause = new Error("shutting down");
  const lease = { key: "k", token: 1, signal: AbortSignal.abort(cause) };
  expect(endOf(lease)).toBeUndefined();
  expect(stopOf(lease)).toMatchObject({ cause });
  expect(stopOf(lease, true)).toMatchObject({ cause });
  expect(stopOf({ ...lease, signal: new AbortController().signal })).toBeUndefined();
});
