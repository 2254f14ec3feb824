import { describe, expect, test } from "vitest";
import {
  fencingHeaders,
  fromProblem,
  leaseFromHeaders,
  toProblem,
  type RequestHeaders,
} from "../../../src/guard/http.js";
import { isLockLost, StaleTokenError } from "../../../src/index.js";
import { loseLease } from "../../../src/testing/index.js";
import { watchedLocker } from "../../integration/guards/ended-lease.js";
import { testGuardedServer } from "../../integration/guards/http.cases.js";
import { fc } from "../../support/fast-check.js";
import { isTokenText, keys, outcomeOf, textsOf, tokens, tokenTexts } from "./generators.js";

describe("with a plain Request", () => {
  testGuardedServer(async (write) => async (headers) => {
    try {
      return Response.json(write(new Request("http://bank.example", { headers }).headers));
    } catch (error) {
      const problem = toProblem(error);
      if (problem === undefined) throw error;
      return Response.json(problem, { status: problem.status });
    }
  });
});

test("any lease survives the headers of the Fetch API", () => {
  fc.assert(
    fc.property(keys, tokens, (key, token) => {
      expect(leaseFromHeaders(new Headers(fencingHeaders({ key, token })))).toEqual({ key, token });
    }),
  );
});

test("a token's header is read exactly, or refused", () => {
  fc.assert(
    fc.property(tokenTexts, (text) => {
      const read = () => String(leaseFromHeaders({ "fencing-key": "k", "fencing-token": text }).token);
      expect(outcomeOf(read)).toBe(isTokenText(text) ? text : "INVALID_HEADERS");
    }),
  );
});

test("a key's header is decoded once, or refused", () => {
  const texts = textsOf("a", "41", "%25", "%2C", "%C3", "%A4", "%ED%A0%80", "%", ",", " ", "+", "ä");
  fc.assert(
    fc.property(texts, (text) => {
      const decoded = outcomeOf(() => decodeURIComponent(text));
      const isValid = typeof decoded === "string" && text !== "" && !/[, +ä]/.test(text);
      const read = () => leaseFromHeaders({ "fencing-key": text, "fencing-token": "1" }).key;
      expect(outcomeOf(read)).toBe(isValid ? decoded : "INVALID_HEADERS");
    }),
    { numRuns: 500 },
  );
});

test("the names of the headers may have any case, and their values may be arrays", () => {
  const lease = { key: "a b", token: 7 };
  expect(leaseFromHeaders(fencingHeaders(lease))).toEqual(lease);
  expect(leaseFromHeaders({ "fencing-key": ["a%20b"], "fencing-token": ["7"] })).toEqual(lease);
});

describe.for(["Fencing-Key", "Fencing-Token"])("a repeated %s is refused", (header) => {
  const others = { "Fencing-Key": "7", "Fencing-Token": "7" };

  test.for<[string, RequestHeaders]>([
    ["in an array", { ...others, [header]: ["7", "8"] }],
    ["with equal values", { ...others, [header]: ["7", "7"] }],
    ["with an empty value", { ...others, [header]: ["7", ""] }],
    ["under two spellings", { ...others, [header.toLowerCase()]: "8" }],
    ["as node:http joins it", { ...others, [header]: "7, 8" }],
    ["as a proxy joins it", { ...others, [header]: "7,8" }],
    ["as the Fetch API joins it", new Headers([...Object.entries(others), [header, "8"]])],
  ])("%s", ([, headers]) => {
    expect(() => leaseFromHeaders(headers)).toThrow(
      expect.objectContaining({ code: "INVALID_HEADERS", header, isMissing: false }),
    );
  });
});

test("a mistake in the handler isn't blamed on the client", () => {
  const request = new Request("http://bank.example", { headers: fencingHeaders({ key: "k", token: 1 }) });
  const ofExpress = { headers: {}, get: () => undefined };
  for (const wrong of [request, ofExpress, Promise.resolve(request.headers), undefined])
    expect(() => leaseFromHeaders(wrong as never)).toThrow(
      expect.objectContaining({ code: "INVALID_OPTION" }),
    );
  expect(toProblem(new Error("the database is down"))).toBeUndefined();
});

test("the headers of Next.js are read, although they have a `headers` member as a request does", () => {
  const sent = fencingHeaders({ key: "k", token: 1 });
  const headers = Object.assign(new Headers(sent), { headers: sent });
  expect(leaseFromHeaders(headers)).toEqual({ key: "k", token: 1 });
});

test("fencingHeaders refuses a token that it would round", () => {
  expect(() => fencingHeaders({ key: "k", token: 2 ** 53 })).toThrow(/lease.token/);
});

test("a lease that has ended gets no headers", async () => {
  const { locker, rejections } = watchedLocker();
  const lease = await locker.acquire("k");
  await loseLease(lease);
  expect(() => fencingHeaders(lease)).toThrow("its lease has ended");
  expect(rejections).toMatchObject([{ code: "ROLLED_BACK" }]);
});

describe("fromProblem", () => {
  const overTheWire = (error: unknown): unknown => JSON.parse(JSON.stringify(toProblem(error)));

  test("restores a stale token, and reports it to the lease's locker", async () => {
    const { locker, rejections } = watchedLocker();
    const lease = await locker.acquire("k");
    const stale = new StaleTokenError("k", { token: lease.token, highest: lease.token + 1 });
    const restored = fromProblem(overTheWire(stale), lease);
    expect([restored, isLockLost(restored)]).toEqual([stale, true]);
    expect(rejections).toMatchObject([{ code: "STALE_TOKEN", highest: stale.highest }]);
  });

  test("restores any key and any two tokens exactly", () => {
    fc.assert(
      fc.property(keys, tokens, tokens, (key, token, highest) => {
        const restored = fromProblem(overTheWire(new StaleTokenError(key, { token, highest })));
        expect(restored).toMatchObject({ code: "STALE_TOKEN", key, token, highest });
      }),
    );
  });

  test.for([{}, { "Fencing-Key": "k", "Fencing-Token": "x" }])(
    "restores the error for %j",
    async (headers) => {
      const error: unknown = await (async () => leaseFromHeaders(headers))().catch(
        (thrown: unknown) => thrown,
      );
      expect(fromProblem(overTheWire(error))).toEqual(error);
    },
  );

  test.for([null, "Precondition Failed", { status: 412 }, { code: "STALE_TOKEN", key: "k", token: "x" }])(
    "knows nothing about %j",
    (body) => expect(fromProblem(body)).toBeUndefined(),
  );

  test.for([new Response("{}"), Promise.resolve({})])("refuses a body that hasn't been read", (body) => {
    expect(() => fromProblem(body)).toThrow("await response.json()");
  });
});
