/* oxlint-disable unicorn/no-thenable -- a foreign promise is among what is tested */
import { createServer, request, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { once } from "node:events";
import { setImmediate } from "node:timers/promises";
import express from "express";
import fastify from "fastify";
import { Redis } from "ioredis";
import { afterAll, beforeAll, describe, expect, test as plainTest } from "vitest";
import { StaleTokenError } from "../../../src/core/errors/errors.js";
import {
  sendProblem,
  httpGuard,
  fencingHeaders,
  getRequestLease,
  toProblem,
  type CheckedLease,
  type HttpGuardOptions,
  type MarkStore,
} from "../../../src/guard/http.js";
import { memoryGuard } from "../../../src/guard/memory.js";
import { redisGuard } from "../../../src/guard/redis.js";
import { describeWithServer } from "../../tools/servers/needs.js";
import { startRedis, type RunningRedis } from "../../tools/servers/redis-server.js";
import { ODD_KEYS } from "./holders.js";

/** Handles a request that passed the guard. */
type Handler = (lease: CheckedLease | undefined, request: IncomingMessage) => Promise<string>;

interface Running {
  readonly url: string;
  close(): Promise<void>;
}

type Start = (options: HttpGuardOptions, handler: Handler) => Promise<Running>;

async function listening(
  listener: (request: IncomingMessage, response: ServerResponse) => void,
): Promise<Running> {
  const server = createServer(listener);
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve());
        server.closeAllConnections();
      }),
  };
}

const FRAMEWORKS: Readonly<Record<string, Start>> = {
  "node:http": (options, handler) => {
    const guard = httpGuard(options);
    return listening((request, response) => {
      guard.middleware(request, response, (error) => void respond(error));
      async function respond(error: unknown): Promise<void> {
        try {
          if (error !== undefined) throw error as Error;
          response.end(await handler(getRequestLease(request), request));
        } catch (reason) {
          const problem = toProblem(reason);
          if (problem !== undefined) return sendProblem(response, problem);
          response.statusCode = 500;
          response.end();
        }
      }
    });
  },

  express: (options, handler) => {
    const app = express();
    app.use(httpGuard(options).middleware);
    app.use((request, response, next) => {
      handler(getRequestLease(request), request).then((text) => response.end(text), next);
    });
    app.use(
      (
        error: unknown,
        _request: express.Request,
        response: express.Response,
        _next: express.NextFunction,
      ) => {
        const problem = toProblem(error);
        if (problem !== undefined) sendProblem(response, problem);
        else response.status(500).end();
      },
    );
    return listening(app);
  },

  fastify: async (options, handler) => {
    const app = fastify();
    app.addHook("onRequest", httpGuard(options).onRequest);
    app.setErrorHandler(async (error, _request, reply) => {
      const problem = toProblem(error);
      if (problem === undefined) return reply.code(500).send("");
      return reply
        .code(problem.status)
        .header("content-type", "application/problem+json")
        .send(JSON.stringify(problem));
    });
    app.all("/*", async (request) => handler(getRequestLease(request), request.raw));
    return { url: await app.listen({ port: 0, host: "127.0.0.1" }), close: () => app.close() };
  },
};

const test = plainTest.extend<{ close: (running: Running) => Running }>({
  // oxlint-disable-next-line no-empty-pattern -- vitest demands a pattern here
  close: async ({}, use) => {
    const all: Running[] = [];
    await use((running) => {
      all.push(running);
      return running;
    });
    await Promise.all(all.map((each) => each.close()));
  },
});

const put = (url: string, lease: CheckedLease): Promise<Response> =>
  fetch(url, { method: "PUT", headers: { ...fencingHeaders(lease) } });

describe.each(Object.entries(FRAMEWORKS))("the HTTP guard under %s", (_, start) => {
  test("passes the lease to the handler, and refuses a stale token with 412", async ({ close }) => {
    const { url } = close(
      await start({ marks: memoryGuard().marks }, async (lease) => `${lease?.key} ${lease?.token}`),
    );
    const first = await put(url, { key: "account:7", token: 33 });
    expect([first.status, await first.text()]).toEqual([200, "account:7 33"]);
    expect((await put(url, { key: "account:7", token: 34 })).status).toBe(200);
    expect((await put(url, { key: "account:7", token: 34 })).status).toBe(200);
    const refused = await put(url, { key: "account:7", token: 33 });
    expect(refused.status).toBe(412);
    expect(refused.headers.get("content-type")).toMatch(/^application\/problem\+json\b/);
    expect(await refused.json()).toEqual({
      type: "about:blank",
      status: 412,
      title: "Stale fencing token",
      detail: "a newer holder of the lock has already written; stop writing",
      code: "STALE_TOKEN",
      key: "account:7",
      token: "33",
      highest: "34",
    });
  });

  test("refuses missing headers with 428 only if they are required", async ({ close }) => {
    const strict = close(await start({ marks: memoryGuard().marks }, async () => "done"));
    const refused = await fetch(strict.url);
    expect([refused.status, ((await refused.json()) as { code: string }).code]).toEqual([
      428,
      "FENCING_MISSING",
    ]);
    const lenient = close(
      await start({ marks: memoryGuard().marks, required: false }, async (lease) => typeof lease),
    );
    const passed = await fetch(lenient.url);
    expect([passed.status, await passed.text()]).toEqual([200, "undefined"]);
    // One header without the other is a mistake, not a request without a lock.
    expect((await fetch(lenient.url, { headers: { "Fencing-Token": "1" } })).status).toBe(400);
  });

  test.for([
    ["k", ""],
    ["k", "-1"],
    ["k", "1.0"],
    ["k", "01"],
    ["k", "0x10"],
    ["k", "1, 2"],
    ["k", " "],
    ["k", "9223372036854775808"],
    ["k", "99999999999999999999999"],
    ["k", undefined],
    [undefined, "1"],
    ["", "1"],
    ["%", "1"],
    ["%ff", "1"],
    ["a b", "1"],
    ["k, k", "1"],
    ["x".repeat(513), "1"],
  ] as const)("calls the key %j with the token %j malformed", async ([key, token], { close }) => {
    const { url } = close(await start({ marks: memoryGuard().marks, required: false }, async () => "done"));
    const headers = {
      ...(key === undefined ? {} : { "Fencing-Key": key }),
      ...(token === undefined ? {} : { "Fencing-Token": token }),
    };
    const refused = await fetch(url, { headers });
    expect([refused.status, ((await refused.json()) as { code: string }).code]).toEqual([
      400,
      "FENCING_MALFORMED",
    ]);
  });

  test("refuses a key that does not protect the resource", async ({ close }) => {
    const keyOf = (request: IncomingMessage): string => `account:${request.url?.slice(1)}`;
    const { url } = close(await start({ marks: memoryGuard().marks, keyOf }, async () => "done"));
    expect((await put(`${url}/7`, { key: "account:7", token: 34 })).status).toBe(200);
    const address = "https://a.example/b";
    const lease = { key: `account:${address}`, token: 1 };
    expect((await put(`${url}/${encodeURIComponent(address)}`, lease)).status).toBe(200);
    const refused = await put(`${url}/7`, { key: "another", token: 99 });
    expect([refused.status, ((await refused.json()) as { code: string }).code]).toEqual([
      400,
      "FENCING_WRONG_KEY",
    ]);
  });

  test.for([
    ["/7", 412],
    ["/7/", 400],
    ["/%37", 400],
    ["//7", 400],
    ["/x/%2e%2e/7", 400],
    ["/7?notify=1", 400],
    ["/%zz", 400],
    ["http://proxy.example/7", 400],
  ] as const)(
    "a stale write to %s is refused, whether it names that spelling or the thing",
    async ([path, status], { close }) => {
      const keyOf = (request: IncomingMessage): string => `account:${request.url?.slice(1)}`;
      const { url } = close(await start({ marks: memoryGuard().marks, keyOf }, async () => "done"));
      const { port } = new URL(url);
      const write = (target: string, key: string, token: number): Promise<number | undefined> =>
        new Promise((resolve, reject) => {
          const headers = { ...fencingHeaders({ key, token }) };
          // `fetch` would resolve dot segments itself.
          request({ port, method: "PUT", path: target, headers }, (response) => {
            response.resume();
            resolve(response.statusCode);
          })
            .on("error", reject)
            .end();
        });
      expect(await write("/7?notify=1", "account:7", 34)).toBe(200);
      expect(await write(path, `account:${path.slice(1)}`, 33)).toBe(status);
      expect(await write(path, "account:7", 33)).toBe(path === "/%zz" ? 400 : 412);
    },
  );

  test.for(["/7/", "/%37", "//7"])("%s has the same key in the original URL", async (path, { close }) => {
    const keyOf = (request: IncomingMessage): string =>
      `account:${String(Reflect.get(request, "originalUrl")).slice(1)}`;
    const { url } = close(await start({ marks: memoryGuard().marks, keyOf }, async () => "done"));
    expect((await put(`${url}/7`, { key: "account:7", token: 34 })).status).toBe(200);
    expect((await put(url + path, { key: "account:7", token: 33 })).status).toBe(412);
  });

  test("a key may come from the query", async ({ close }) => {
    const keyOf = (_: IncomingMessage, url: URL): string => `account:${url.searchParams.get("id")}`;
    const { url } = close(await start({ marks: memoryGuard().marks, keyOf }, async () => "done"));
    expect((await put(`${url}/write?id=7`, { key: "account:7", token: 34 })).status).toBe(200);
    expect((await put(`${url}/write?id=8`, { key: "account:7", token: 34 })).status).toBe(400);
  });

  test("answers a refusal by a guard in the handler in the same way", async ({ close }) => {
    const { url } = close(
      await start({ marks: memoryGuard().marks }, async (lease) => {
        throw new StaleTokenError(lease?.key ?? "", { token: lease?.token ?? 0, highest: 2 ** 52 });
      }),
    );
    const refused = await put(url, { key: "k", token: 1 });
    expect([refused.status, ((await refused.json()) as { highest: string }).highest]).toEqual([
      412,
      String(2 ** 52),
    ]);
  });

  test.for([
    [
      "at once",
      {
        advance: (): never => {
          throw new Error("store down");
        },
      },
    ],
    [
      "later, by a promise of another kind",
      {
        advance: () => ({ then: (_: unknown, no: (error: Error) => void) => no(new Error("down")) }) as never,
      },
    ],
    [
      "later",
      {
        advance: async () => {
          throw new Error("store down");
        },
      },
    ],
    ["without an error", { advance: () => new Promise<number>((_, reject) => queueMicrotask(reject)) }],
    ["to return the mark", { advance: () => undefined as never }],
    ["by returning its error", { advance: async () => new Error("store down") as never }],
    ["to raise the mark", { advance: (): number => 0 }],
  ] as const)("a store that fails %s lets nothing pass", async ([, marks], { close }) => {
    let written = 0;
    const { url } = close(await start({ marks }, async () => String(written++)));
    expect((await put(url, { key: "k", token: 1 })).status).toBe(500);
    expect(written).toBe(0);
  });

  test("transfers every key and every token up to 2^63 - 1 exactly", async ({ close }) => {
    const seen: unknown[] = [];
    const { url } = close(
      await start({ marks: memoryGuard().marks }, async (lease) => String(seen.push(lease))),
    );
    const leases = ODD_KEYS.map((key, i) => ({ key, token: 2 ** 53 - 2 - i }));
    for (const lease of leases) expect((await put(url, lease)).status).toBe(200);
    expect(seen).toEqual(leases);
  });
});

test("fencingHeaders and httpGuard refuse invalid arguments", () => {
  expect(() => fencingHeaders({ key: "k", token: 2 ** 53 })).toThrow(/lease.token/);
  expect(() => httpGuard({} as HttpGuardOptions)).toThrow(/marks/);
});

const advance = (marks: MarkStore, lease: CheckedLease): Promise<number> =>
  Promise.resolve(marks.advance(lease));

await describeWithServer("redis-7", "marks of an HTTP guard in Redis", () => {
  let server: RunningRedis;
  let client: Redis;
  beforeAll(async () => {
    server = await startRedis();
    client = new Redis({ host: "127.0.0.1", port: server.port });
  });
  afterAll(async () => {
    client?.disconnect();
    await server?.stop();
  });

  test("protect several servers together", async ({ close }) => {
    const start = FRAMEWORKS["fastify"]!;
    const [one, two] = [
      close(await start({ marks: redisGuard(client).marks }, async () => "done")),
      close(await start({ marks: redisGuard(client).marks }, async () => "done")),
    ];
    expect((await put(one.url, { key: "k", token: 34 })).status).toBe(200);
    expect((await put(two.url, { key: "k", token: 33 })).status).toBe(412);
    expect((await put(two.url, { key: "k", token: 34 })).status).toBe(200);
    await expect(advance(redisGuard(client).marks, { key: "k", token: 33 })).rejects.toMatchObject({
      highest: 34,
    });
  });
});

test("Fastify doesn't run the handler for a stale holder that disconnects before its rejection is sent", async ({
  onTestFinished,
}) => {
  const marks = memoryGuard().marks;
  marks.advance({ key: "7", token: 34 });
  const disconnecting = new AbortController();
  const steps: string[] = [];

  const app = fastify();
  app.addHook("onRequest", httpGuard({ marks }).onRequest);
  app.addHook("onSend", async (_, reply) => {
    disconnecting.abort();
    if (!reply.raw.closed) await once(reply.raw, "close");
    await setImmediate();
    steps.push("sent");
  });
  app.delete("/", async () => steps.push("handled"));
  onTestFinished(() => app.close());
  const url = await app.listen({ host: "127.0.0.1", port: 0 });

  const init = {
    method: "DELETE",
    headers: fencingHeaders({ key: "7", token: 33 }),
    signal: disconnecting.signal,
  };
  await expect(fetch(url, init)).rejects.toThrow("aborted");
  await expect.poll(() => steps).toContain("sent");
  expect(steps).not.toContain("handled");
});

test("if the original URL can't be decoded, the rewritten one takes its place", async ({ close }) => {
  const keyOf = (request: IncomingMessage): string => String(Reflect.get(request, "originalUrl"));
  const { middleware } = httpGuard({ marks: memoryGuard().marks, keyOf });
  const { url } = close(
    await listening((request, response) =>
      middleware(Object.assign(request, { originalUrl: "/%zz" }), response, () => response.end()),
    ),
  );
  expect((await put(`${url}/7`, { key: "/7", token: 1 })).status).toBe(200);
  expect((await put(`${url}/7`, { key: "/%zz", token: 1 })).status).toBe(400);
});
