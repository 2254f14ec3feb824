import { once } from "node:events";
import type { AddressInfo } from "node:net";
import express from "express";
import { describe, expect, onTestFinished, test } from "vitest";
import {
  fencingHeaders,
  fromProblem,
  leaseFromHeaders,
  toProblem,
  type CheckedLease,
  type RequestHeaders,
} from "../../../src/guard/http.js";
import { memoryGuard } from "../../../src/guard/memory.js";
import { isLockLost, StaleTokenError } from "../../../src/index.js";
import { loseLease } from "../../../src/testing/index.js";
import { watchedLocker } from "./ended-lease.js";
import { ODD_KEYS } from "./holders.js";

type Send = (headers: Record<string, string> | [string, string][]) => Promise<Response>;
/** Each server responds with the result of `write`, or with the problem for its error. */
type Serve = (write: (headers: RequestHeaders) => CheckedLease) => Promise<Send>;

const SERVERS: Readonly<Record<string, Serve>> = {
  async Express(write) {
    const app = express();
    app.get("/", (request, response) => void response.json(write(request.headers)));
    app.use(((error, _request, response, next) => {
      const problem = toProblem(error);
      if (problem === undefined) next(error);
      else response.status(problem.status).json(problem);
    }) satisfies express.ErrorRequestHandler);

    const server = app.listen(0, "127.0.0.1");
    onTestFinished(() => server.close().closeAllConnections());
    await once(server, "listening");
    return (headers) => fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, { headers });
  },

  "a plain Request": async (write) => async (headers) => {
    try {
      return Response.json(write(new Request("http://bank.example", { headers }).headers));
    } catch (error) {
      const problem = toProblem(error);
      if (problem === undefined) throw error;
      return Response.json(problem, { status: problem.status });
    }
  },
};

describe.each(Object.entries(SERVERS))("with %s", (_, serve) => {
  async function start() {
    const guard = memoryGuard();
    const send = await serve((headers) => {
      const lease = leaseFromHeaders(headers);
      guard.check(lease);
      return lease;
    });
    return async (headers: Parameters<Send>[0]): Promise<unknown> => {
      const response = await send(headers);
      return [response.status, await response.json()];
    };
  }

  test("every key and token arrives unchanged", async () => {
    const send = await start();
    for (const lease of ODD_KEYS.map((key, i) => ({ key, token: 2 ** 53 - 2 - i })))
      expect(await send(fencingHeaders(lease))).toEqual([200, lease]);
  });

  test("a stale holder gets 412", async () => {
    const send = await start();
    await send(fencingHeaders({ key: "k", token: 34 }));
    expect(await send(fencingHeaders({ key: "k", token: 33 }))).toMatchObject([
      412,
      { code: "STALE_TOKEN", key: "k", token: "33", highest: "34" },
    ]);
  });

  test.for<[Record<string, string>, string]>([
    [{}, "Fencing-Key"],
    [{ "Fencing-Token": "1" }, "Fencing-Key"],
    [{ "Fencing-Key": "k" }, "Fencing-Token"],
  ])("a request with only %j gets 428", async ([headers, missing]) => {
    const detail = expect.stringContaining(`${missing} is missing`) as string;
    expect(await (await start())(headers)).toMatchObject([428, { code: "INVALID_HEADERS", detail }]);
  });

  test.for([
    ...["", "-1", "1.0", "01", "0x10", "9007199254740993"].map((token) => [["k"], [token]]),
    ...["", "%", "%ff", "a b", "x".repeat(513)].map((key) => [[key], ["1"]]),
    [["k"], ["1", "2"]],
    [["k", "l"], ["1"]],
  ])("the keys %j with the tokens %j get 400", async ([keys = [], tokens = []]) => {
    const headers = [
      ...keys.map((key): [string, string] => ["Fencing-Key", key]),
      ...tokens.map((token): [string, string] => ["Fencing-Token", token]),
    ];
    expect(await (await start())(headers)).toMatchObject([400, { code: "INVALID_HEADERS" }]);
  });
});

test("the names of the headers may have any case, and their values may be arrays", () => {
  const lease = { key: "a b", token: 7 };
  expect(leaseFromHeaders(fencingHeaders(lease))).toEqual(lease);
  expect(leaseFromHeaders({ "fencing-key": ["a%20b"], "fencing-token": ["7"] })).toEqual(lease);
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
