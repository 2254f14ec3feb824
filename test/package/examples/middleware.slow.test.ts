/** The wrappers for Express and Fastify, and the mistakes that they avoid, with clients that leave. */
import { once } from "node:events";
import { createServer, request, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { PassThrough } from "node:stream";
import express from "express";
import fastify, { type FastifyRequest } from "fastify";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { callingNext, releasingOnClose, type Shop } from "../../../examples/mistakes/express.js";
import { cartKey } from "../../../examples/recipes/cart-key.js";
import { locked as lockedInExpress } from "../../../examples/recipes/express.js";
import { locked as lockedInFastify } from "../../../examples/recipes/fastify.js";
import { memory } from "../../../src/backends/memory.js";
import { createLocker, LockHeldError } from "../../../src/index.js";

type Framework = "Express" | "Fastify";
type CartRequest = FastifyRequest<{ Params: { id: string } }>;

const until = (condition: () => unknown): Promise<unknown> =>
  vi.waitUntil(condition, { timeout: 20_000, interval: 5 });

/** Serves routes whose handlers run until the test ends them. `addRoute` adds /cart to Express. */
async function startShop(framework: Framework, { waitMs = 60_000, addRoute = (_shop: Shop) => {} } = {}) {
  const locker = createLocker({ backends: [memory()] });
  const handlers: { finish(): void; fail(error: Error): void }[] = [];
  const errors: unknown[] = [];
  const responses: ServerResponse[] = [];
  const work = (): Promise<void> => new Promise((finish, fail) => void handlers.push({ finish, fail }));
  /** An earlier middleware, which can outlast its client. */
  const authenticate = async ({ headers }: IncomingMessage, response: ServerResponse): Promise<void> => {
    responses.push(response);
    if (headers["x-slow"] !== undefined) await once(response, "close");
  };

  const server = createServer();
  if (framework === "Express") {
    const app = express();
    app.use(express.json(), async (incoming, response, next) => {
      await authenticate(incoming, response);
      next();
    });
    const updateCart: Shop["updateCart"] = (_, response) => work().then(() => response.send("saved"));
    addRoute({ app, locker, updateCart });
    app.post(
      "/carts/:id",
      lockedInExpress(locker, ({ params }) => cartKey(params["id"]), updateCart, waitMs),
    );
    app.use((error: unknown, _: unknown, response: express.Response, _next: unknown) => {
      errors.push(error);
      response.sendStatus(Reflect.get(Object(error), "statusCode") ?? 500);
    });
    server.on("request", app);
  } else {
    const app = fastify({ serverFactory: (listener) => server.on("request", listener) });
    app.addHook("preHandler", (incoming, reply) => authenticate(incoming.raw, reply.raw));
    app.addHook("onError", async (_request, _reply, error) => void errors.push(error));
    const keyOf = ({ params }: CartRequest): string => cartKey(params.id);
    app.post(
      "/carts/:id",
      lockedInFastify(locker, keyOf, () => work().then(() => "saved"), waitMs),
    );
    app.post(
      "/streams/:id",
      lockedInFastify(locker, keyOf, async (_, reply) => {
        const stream = new PassThrough();
        stream.write("word");
        return reply.send(stream);
      }),
    );
    await app.ready();
  }
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(async () => {
    server.close().closeAllConnections();
    locker.on("warning", () => undefined); // some tests leave a handler running, which close() cuts off
    await locker.close();
  });

  /** Resolves once the server has the request. */
  async function post(headers: object = {}, path = "/carts/7") {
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
  test("runs one request at a time", async () => {
    const shop = await startShop(framework);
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
    const shop = await startShop(framework);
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
    const shop = await startShop(framework);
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
    const shop = await startShop(framework, { waitMs: 50 });
    const first = await shop.post();
    await shop.started(1);
    expect(await (await shop.post()).status).toBe(409);
    shop.handlers[0]?.fail(new Error("out of stock"));
    expect(await first.status).toBe(500);
  });

  test("doesn't respond with 409 if the handler has started, and is then refused another lock", async () => {
    const shop = await startShop(framework);
    const tries = { key: "stock", votes: [], attempts: 1, waitedMs: 0, retryAfterMs: undefined };
    const { status } = await shop.post();
    await shop.started(1);
    shop.handlers[0]?.fail(new LockHeldError(tries));
    expect(await status).toBe(500);
  });

  test("accepts one spelling of an id", async () => {
    const shop = await startShop(framework);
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
  const shop = await startShop("Fastify");
  const reader = await shop.post({}, "/streams/7");
  expect([await reader.status, shop.holders()]).toEqual([200, 1]);
  await reader.leave();
  await until(() => shop.holders() === 0);
});

describe("the obvious middlewares", () => {
  test.each([callingNext, releasingOnClose])(
    "have a remedy that runs one request at a time",
    async ({ right }) => {
      const shop = await startShop("Express", { addRoute: right });
      await shop.post({}, "/cart");
      await shop.started(1);
      await shop.post({}, "/cart");
      await shop.waiting(1);
      expect(shop.handlers).toHaveLength(1);
    },
  );

  test("calling next under a lock runs all requests at once", async () => {
    const shop = await startShop("Express", { addRoute: callingNext.wrong });
    await shop.post({}, "/cart");
    await shop.post({}, "/cart");
    await shop.started(2);
  });

  test("releasing on close keeps the lock of a client that left while it waited", async () => {
    const shop = await startShop("Express", { addRoute: releasingOnClose.wrong });
    await shop.post({}, "/cart");
    await shop.started(1);
    await (await shop.post({}, "/cart")).leave();
    shop.handlers[0]?.finish();
    await shop.started(2);
    shop.handlers[1]?.finish();

    await shop.post({}, "/cart");
    await shop.waiting(1);
    expect([shop.handlers.length, shop.holders()]).toEqual([2, 1]);
  });

  test("releasing on close lets the next request in while a handler is still running", async () => {
    const shop = await startShop("Express", { addRoute: releasingOnClose.wrong });
    const first = await shop.post({}, "/cart");
    await shop.started(1);
    await first.leave();
    await shop.post({}, "/cart");
    await shop.started(2);
  });
});
