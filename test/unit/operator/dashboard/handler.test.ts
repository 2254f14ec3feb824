// The request handler over real HTTP. Time is virtual, and stands still unless a test advances it.
import { once } from "node:events";
import { createServer, type IncomingMessage, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { memory } from "../../../../src/backends/memory.js";
import { createDashboard, type DashboardOptions } from "../../../../src/operator/dashboard/index.js";
import { createLocker } from "../../../../src/index.js";
import { faulty } from "../../../../src/testing/index.js";
import { send } from "../../../support/dashboard-client.js";
import { useVirtualProcess } from "../../core/locker/virtual-process.js";

async function serve(listener: RequestListener): Promise<URL> {
  const server = createServer(listener);
  onTestFinished(() => server.close().closeAllConnections());
  await once(server.listen(0, "127.0.0.1"), "listening");
  return new URL(`http://127.0.0.1:${(server.address() as AddressInfo).port}/locks/`);
}

/** A host that holds "report". Each instance of the application has its own locker. */
async function deploy() {
  const time = useVirtualProcess();
  const shared = memory({ clock: time.backendClock() });
  const host = createLocker({ backends: [shared], system: time.process() });
  await time.until(host.acquire("report", { keepAlive: true }), { limitMs: 60_000 });
  await time.advance(60_000);

  async function instance(authorize: (request: IncomingMessage) => unknown = () => true) {
    const backend = faulty(shared, { sleep: time.sleep });
    const locker = createLocker({ backends: [backend], system: time.process() });
    const handler = createDashboard(locker, { authorize } as DashboardOptions);
    return { backend, locker, url: await serve(handler) };
  }

  async function passTimeUntil<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false;
    void Promise.allSettled([promise]).then(() => (isSettled = true));
    while (!isSettled) await time.advance(50);
    return promise;
  }

  return { time, host, instance, passTimeUntil };
}

test.each([undefined, {}, { authorize: true }])(
  "there is no dashboard with the options %o",
  async (options) => {
    const { locker } = await (await deploy()).instance();
    expect(() => createDashboard(locker, options as never)).toThrow(/authorize.* must be a function/);
  },
);

test.each<[string, () => unknown]>([
  ["returns nothing", () => undefined],
  ["resolves to false", async () => false],
  ["returns a string", () => "false"],
  ["returns an object", () => ({ isOnCall: false })],
  ["throws", () => expect.fail("secret")],
  ["rejects", () => Promise.reject(new Error("secret"))],
  ["hangs", () => new Promise(() => undefined)],
])("access is denied, and no backend is asked, if authorize %s", async (_, authorize) => {
  const { instance, passTimeUntil } = await deploy();
  const { url, backend } = await instance(authorize);
  const calls = { ...backend.calls };

  const { status, body } = await passTimeUntil(send(url));

  expect([status, body.includes("secret")]).toEqual([403, false]);
  expect(backend.calls).toEqual(calls);
});

test("an error in authorize is reported once a minute, and a plain denial never", async () => {
  const { instance, time } = await deploy();
  const error = new Error("can't reach redis://app:hunter2@sessions");
  const { url, locker } = await instance(({ headers }) => headers.cookie && Promise.reject(error));
  const warnings: unknown[] = [];
  locker.on("warning", (warning) => warnings.push(warning));
  const visit = () => send(url, "GET", { cookie: "alice" });

  await send(url);
  expect(warnings).toEqual([]);

  await Promise.all([visit(), visit()]);
  const message: unknown = expect.stringMatching(/threw an error: can't reach (?!.*hunter2)/);
  expect(warnings).toEqual([{ code: "CALLBACK_FAILED", message, error }]);

  await time.advance(61_000);
  await visit();
  expect(warnings).toHaveLength(2);
});

test("a page can't be cached, and nothing can be posted", async () => {
  const { url } = await (await deploy()).instance();
  expect((await send(url)).headers["cache-control"]).toBe("no-store");
  expect((await send(url, "POST")).status).toBe(405);
});

const host = "ops.example";
test.each<[string, number, Record<string, string>]>([
  ["our page, with a rewritten Host", 200, { "sec-fetch-site": "same-origin", origin: `https://${host}` }],
  ["our page, over plain HTTP", 200, { host, origin: `http://${host}` }],
  ["our page, through two proxies", 200, { "x-forwarded-host": `${host}, inner`, origin: `https://${host}` }],
  ["a link on another site", 200, { host, "sec-fetch-site": "cross-site", "sec-fetch-dest": "document" }],
  ["a sibling subdomain", 403, { host, "sec-fetch-site": "same-site" }],
  ["a subdomain, over plain HTTP", 403, { host, origin: `http://blog.${host}` }],
  ["our host name without TLS", 403, { host, origin: `http://${host}`, "x-forwarded-proto": "https" }],
  ["a sandboxed frame", 403, { host, origin: "null" }],
  ["another site", 403, { host, "sec-fetch-site": "cross-site" }],
])("a request from %s gets status %d", async (_, status, headers) => {
  const { url } = await (await deploy()).instance();
  expect((await send(url, "GET", headers)).status).toBe(status);
});

test("nothing is sent to the backends once the page is closed", async () => {
  const { time, instance } = await deploy();
  const { url, backend } = await instance();
  await send(url);
  const calls = { ...backend.calls };

  await time.advance(300_000);

  expect(backend.calls).toEqual(calls);
});

test("requests get status 503 once the locker is closed", async () => {
  const { instance, passTimeUntil } = await deploy();
  const { url, locker } = await instance();

  await passTimeUntil(locker.close());

  expect((await send(url)).status).toBe(503);
});

test("a callback's minimum hold is shown as that, and not as a finished job", async () => {
  const { host, instance, passTimeUntil } = await deploy();
  await passTimeUntil(host.tryWithLock("digest", { minHoldMs: 10_000 }, () => undefined));
  const { url } = await instance();

  const { body } = await passTimeUntil(send(url));

  expect(body).toMatch(/>min-hold<[^]*know whether its job is still running/);
});
