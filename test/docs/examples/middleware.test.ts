/**
 * The handler wrappers of docs/locking/recipes.md, and the middlewares of docs/locking/common-mistakes.md,
 * with clients that leave.
 */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer, request, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { finished, PassThrough } from "node:stream";
import { compileFunction } from "node:vm";
import express from "express";
import fastify from "fastify";
import ts from "typescript-6";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { memory } from "../../../src/backends/memory.js";
import * as library from "../../../src/index.js";
import { root } from "../package/installed.js";

type Framework = "Express" | "Fastify";

const until = (condition: () => unknown): Promise<unknown> =>
  vi.waitUntil(condition, { timeout: 20_000, interval: 5 });

function blockUnder(heading: string, page: string): string {
  const [, section = ""] = readFileSync(`${root}${page}`, "utf8").split(`# ${heading}\n`);
  return /^```\w+\n(.*?)^```$/ms.exec(section)?.[1] ?? expect.fail(`${page} has no example "${heading}"`);
}

function recipe(heading: string, waitMs: number): object {
  const code = blockUnder(heading, "docs/locking/recipes.md").replace("5_000", String(waitMs));
  const compiled = ts.transpile(code, { module: ts.ModuleKind.CommonJS, target: ts.ScriptTarget.ES2022 });
  return compileFunction(`${compiled}; return exports;`, ["exports", "require"])({}, () => ({
    ...library,
    finished,
  }));
}

function mistake(heading: string): { readonly wrong: string; readonly right: string } {
  const [wrong = "", right = ""] = blockUnder(heading, "docs/locking/common-mistakes.md").split("// Right");
  return { wrong, right };
}

const CALLS_NEXT = mistake("Calling `next` under a lock");
const RELEASES_ON_CLOSE = mistake("Releasing when the response closes");

/** Serves a route whose handlers run until the test ends them. */
async function startShop(framework: Framework, route: string, { waitMs = 60_000 } = {}) {
  const locker = library.createLocker({ backends: [memory()] });
  const handlers: { finish(): void; fail(error: Error): void }[] = [];
  const errors: unknown[] = [];
  const responses: ServerResponse[] = [];
  const work = (): Promise<void> => new Promise((finish, fail) => void handlers.push({ finish, fail }));
  /** An earlier middleware, which can outlast its client. */
  const authenticate = async ({ headers }: IncomingMessage, response: ServerResponse): Promise<void> => {
    responses.push(response);
    if (headers["x-slow"] !== undefined) await once(response, "close");
  };
  const addRoute = (app: object, updateCart: unknown): void => {
    const names = {
      app,
      updateCart,
      locker,
      PassThrough,
      ...recipe(framework, waitMs),
      ...recipe("One key for one row", waitMs),
    };
    compileFunction(route, Object.keys(names))(...Object.values(names));
  };

  const server = createServer();
  if (framework === "Express") {
    const app = express();
    app.use(express.json(), async (incoming, response, next) => {
      await authenticate(incoming, response);
      next();
    });
    addRoute(app, (_: unknown, response: express.Response) => work().then(() => response.send("saved")));
    app.use((error: unknown, _: unknown, response: express.Response, _next: unknown) => {
      errors.push(error);
      response.sendStatus(Reflect.get(Object(error), "statusCode") ?? 500);
    });
    server.on("request", app);
  } else {
    const app = fastify({ serverFactory: (listener) => server.on("request", listener) });
    app.addHook("preHandler", (incoming, reply) => authenticate(incoming.raw, reply.raw));
    app.addHook("onError", async (_request, _reply, error) => void errors.push(error));
    addRoute(app, () => work().then(() => "saved"));
    await app.ready();
  }
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(async () => {
    server.close().closeAllConnections();
    await locker.close();
  });

  /** Resolves once the server has the request. */
  async function post(headers: object = {}, path = "/cart") {
    const { port } = server.address() as AddressInfo;
    const options = {
      method: "POST",
      agent: false,
      headers: { "content-type": "application/json", ...headers },
    };
    const index = responses.length;
    const sent = request(`http://127.0.0.1:${port}${path}`, options).end("{}");
    const status = new Promise((resolve) => {
      sent.on("response", (response) => resolve(response.resume().statusCode)).on("error", resolve);
    });
    await until(() => responses[index]);
    const leave = (): Promise<unknown> => until(() => sent.destroy() && responses[index]?.closed);
    return { status, leave };
  }

  return {
    post,
    errors,
    handlers,
    started: (count: number) => until(() => handlers.length === count),
    waiting: (count: number) => until(() => locker.status().waiters === count),
    holders: () => locker.status().leases,
  };
}

describe.each<Framework>(["Express", "Fastify"])("the wrapper for %s", (framework) => {
  const route = CALLS_NEXT.right;

  test("runs one request at a time", async () => {
    const shop = await startShop(framework, route);
    const first = await shop.post();
    await shop.started(1);
    const second = await shop.post();
    await shop.waiting(1);
    expect(shop.handlers).toHaveLength(1);

    shop.handlers[0]?.finish();
    await shop.started(2);
    shop.handlers[1]?.finish();
    expect([await first.status, await second.status, shop.errors]).toEqual([200, 200, []]);
  });

  test("drops a client that leaves while it waits, or before", async () => {
    const shop = await startShop(framework, route);
    await shop.post();
    await shop.started(1);
    const impatient = await shop.post();
    await shop.waiting(1);
    await impatient.leave();
    await (await shop.post({ "x-slow": "1" })).leave();
    await shop.waiting(0);

    shop.handlers[0]?.finish();
    await until(() => shop.holders() === 0);
    expect([shop.handlers.length, shop.errors]).toEqual([1, []]);
  });

  test("keeps the lock until the handler ends if its client leaves, and still reports its error", async () => {
    const shop = await startShop(framework, route);
    const first = await shop.post();
    await shop.started(1);
    await first.leave();
    await shop.post();
    await shop.waiting(1);
    expect([shop.handlers.length, shop.holders()]).toEqual([1, 1]);

    const failure = new Error("out of stock");
    shop.handlers[0]?.fail(failure);
    await shop.started(2);
    await until(() => shop.errors.length > 0);
    expect(shop.errors).toEqual([failure]);
  });

  test("responds with 409 if the lock stays held, and with 500 if the handler fails", async () => {
    const shop = await startShop(framework, route, { waitMs: 50 });
    const first = await shop.post();
    await shop.started(1);
    expect(await (await shop.post()).status).toBe(409);
    shop.handlers[0]?.fail(new Error("out of stock"));
    expect(await first.status).toBe(500);
  });

  test("doesn't respond with 409 if the handler has started, and is then refused another lock", async () => {
    const shop = await startShop(framework, route);
    const tries = { key: "stock", votes: [], attempts: 1, waitedMs: 0, retryAfterMs: undefined };
    const { status } = await shop.post();
    await shop.started(1);
    shop.handlers[0]?.fail(new library.LockHeldError(tries));
    expect(await status).toBe(500);
  });

  test("accepts one spelling of an id", async () => {
    const [shownRoute = ""] = /app\.post.*/.exec(blockUnder(framework, "docs/locking/recipes.md")) ?? [];
    const shop = await startShop(framework, shownRoute);
    await shop.post({}, "/carts/7");
    await shop.started(1);
    await shop.post({}, "/carts/%37");
    await shop.waiting(1);
    for (const id of ["07", "+7", "7.0", "7%20", "7%0A", "0_7", "7abc"]) {
      const { status } = await shop.post({}, `/carts/${id}`);
      await until(() => shop.errors.pop());
      expect(await status).toBe(400);
    }
  });
});

test("the wrapper for Fastify releases the lock when a client leaves a stream", async () => {
  const route = `app.post("/cart", locked(locker, () => "cart", async (request, reply) => {
    const stream = new PassThrough();
    stream.write("word");
    return reply.send(stream);
  }))`;
  const shop = await startShop("Fastify", route);
  const reader = await shop.post();
  expect([await reader.status, shop.holders()]).toEqual([200, 1]);
  await reader.leave();
  await until(() => shop.holders() === 0);
});

describe("the obvious middlewares", () => {
  test("have the same remedy", () => {
    expect(RELEASES_ON_CLOSE.right).toBe(CALLS_NEXT.right);
  });

  test("calling next under a lock runs all requests at once", async () => {
    const shop = await startShop("Express", CALLS_NEXT.wrong);
    await shop.post();
    await shop.post();
    await shop.started(2);
  });

  test("releasing on close keeps the lock of a client that left while it waited", async () => {
    const shop = await startShop("Express", RELEASES_ON_CLOSE.wrong);
    await shop.post();
    await shop.started(1);
    await (await shop.post()).leave();
    shop.handlers[0]?.finish();
    await shop.started(2);
    shop.handlers[1]?.finish();

    await shop.post();
    await shop.waiting(1);
    expect([shop.handlers.length, shop.holders()]).toEqual([2, 1]);
  });

  test("releasing on close lets the next request in while a handler is still running", async () => {
    const shop = await startShop("Express", RELEASES_ON_CLOSE.wrong);
    const first = await shop.post();
    await shop.started(1);
    await first.leave();
    await shop.post();
    await shop.started(2);
  });
});
