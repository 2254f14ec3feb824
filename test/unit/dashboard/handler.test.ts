// The request handler over real HTTP. Time is virtual, and stands still unless a test advances it.
import { once } from "node:events";
import { createServer, type IncomingMessage, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";
import express, { type RequestHandler } from "express";
import { expect, onTestFinished, test, vi } from "vitest";
import { memory } from "../../../src/backends/memory.js";
import { createDashboard, type DashboardOptions } from "../../../src/dashboard/index.js";
import { createHandler } from "../../../src/dashboard/handler.js";
import { createLocker } from "../../../src/index.js";
import { faulty } from "../../../src/testing/index.js";
import { FORM, formIn, OWN_FORM, send, urlWith } from "../../tools/dashboard-client.js";
import { useVirtualProcess } from "../locker/virtual-process.js";

const ALICE = { name: "alice", canChange: true };
const JOB = { job: "report" };
const PAUSE = { ...JOB, action: "pause" };

async function serve(listener: RequestListener): Promise<URL> {
  const server = createServer(listener);
  onTestFinished(() => server.close().closeAllConnections());
  await once(server.listen(0, "127.0.0.1"), "listening");
  return new URL(`http://127.0.0.1:${(server.address() as AddressInfo).port}/locks/`);
}

/** A host that schedules "report". Each instance of the application has its own locker. */
async function deploy({ runMs = 0 } = {}) {
  const time = useVirtualProcess();
  const shared = memory({ clock: time.backendClock() });
  const host = createLocker({ backends: [shared], system: time.process(), jobPollIntervalMs: 1_000 });
  const work = vi.fn(() => time.sleep(runMs));
  const job = await host.schedule("report", { cron: "0 0 29 2 *" }, work);
  await time.advance(60_000);

  async function instance(authorize: (request: IncomingMessage) => unknown = () => ALICE) {
    const backend = faulty(shared, { sleep: time.sleep });
    const locker = createLocker({ backends: [backend], system: time.process() });
    const handler = createDashboard(locker, { authorize } as DashboardOptions);
    return { backend, locker, handler, url: await serve(handler) };
  }

  async function passTimeUntil<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false;
    void Promise.allSettled([promise]).then(() => (isSettled = true));
    while (!isSettled) await time.advance(50);
    return promise;
  }

  return { time, job, work, instance, passTimeUntil, report: () => host.admin.job("report") };
}

async function runFormOf(url: URL): Promise<URL> {
  return formIn((await send(urlWith(url, JOB))).body, "run", url);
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
  ["returns true", () => true],
  ["returns only a name", () => "alice"],
  ["omits canChange", () => ({ name: "alice" })],
  ["returns a string for canChange", () => ({ name: "alice", canChange: "false" })],
  ["returns a blank name", () => ({ name: " ", canChange: true })],
  ["throws", () => expect.fail("secret")],
  ["rejects", () => Promise.reject(new Error("secret"))],
  [
    "returns a user that throws",
    () => Object.defineProperty({}, "name", { get: () => expect.fail("secret") }),
  ],
  ["hangs", () => new Promise(() => undefined)],
])("access is denied, and no backend is asked, if authorize %s", async (_, authorize) => {
  const { instance, passTimeUntil } = await deploy();
  const { url, backend } = await instance(authorize);
  const calls = { ...backend.calls };

  const replies = Promise.all([send(url), send(urlWith(url, PAUSE), "POST", OWN_FORM)]);

  for (const { status, body } of await passTimeUntil(replies)) {
    expect([status, body.includes("secret")]).toEqual([403, false]);
  }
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

test("a read-only user gets no forms, not even from a cache, and can't forge one", async () => {
  const { instance, report } = await deploy();
  const { url } = await instance(({ headers }) => ({ ...ALICE, canChange: headers.cookie !== "bob" }));
  const run = await runFormOf(url);
  const bob = { ...OWN_FORM, cookie: "bob" };

  const { body, headers } = await send(urlWith(url, JOB), "GET", bob);
  expect([body.includes("not run yet"), body.includes('method="post"')]).toEqual([true, false]);
  expect(headers["cache-control"]).toBe("no-store");
  for (const action of ["pause", "resume", "run"]) {
    expect((await send(urlWith(run, { action }), "POST", bob)).status).toBe(403);
  }
  expect((await report())?.pausedAt).toBeUndefined();
});

const host = "ops.example";
test.each<[string, number, Record<string, string>]>([
  ["our page, with a rewritten Host", 303, { "sec-fetch-site": "same-origin", origin: `https://${host}` }],
  ["our page, over plain HTTP", 303, { host, origin: `http://${host}` }],
  ["our page, through two proxies", 303, { "x-forwarded-host": `${host}, inner`, origin: `https://${host}` }],
  ["another site", 403, { host, "sec-fetch-site": "cross-site", "sec-fetch-dest": "document" }],
  ["a sibling subdomain", 403, { host, "sec-fetch-site": "same-site" }],
  ["a subdomain, over plain HTTP", 403, { host, origin: `http://blog.${host}` }],
  ["our host name without TLS", 403, { host, origin: `http://${host}`, "x-forwarded-proto": "https" }],
  ["a sandboxed frame", 403, { host, origin: "null" }],
  ["an unknown sender", 403, { host }],
])("a form from %s gets status %d", async (_, status, headers) => {
  const { instance, report } = await deploy();
  const { url } = await instance();

  expect((await send(urlWith(url, PAUSE), "POST", { ...FORM, ...headers })).status).toBe(status);
  expect((await report())?.pausedBy).toBe(status === 303 ? "alice" : undefined);
});

test.each<[string, RequestHandler]>([
  ["urlencoded", express.urlencoded()],
  ["json", express.json()],
  ["Express 4's json", (request, _response, next) => next(void (request.body = {}))],
  ["raw", express.raw({ type: "*/*" })],
  ["text", express.text({ type: "*/*" })],
])("a chunked form arrives after the body parser %s", async (_, parser) => {
  const { instance, report } = await deploy();
  const url = urlWith(await serve(express().use(parser, (await instance()).handler)), PAUSE);
  const headers = { ...OWN_FORM, "transfer-encoding": "chunked" };

  expect((await send(url, "POST", headers, "")).status).toBe(303);
  await send(url, "POST", headers, "forMs=3600000&reason=caf%C3%A9+%26+bar");

  expect(await report()).toMatchObject({ pauseReason: "café & bar", pausedUntil: expect.any(Date) });
});

test("a form that the application has discarded doesn't become an endless pause", async () => {
  const { instance, report } = await deploy();
  const { handler } = await instance();
  const url = await serve((request, response) =>
    request.resume().on("end", () => handler(request, response)),
  );

  expect((await send(urlWith(url, PAUSE), "POST", OWN_FORM, "forMs=3600000")).body).toContain("request.body");
  expect((await report())?.pausedAt).toBeUndefined();
});

test("a long name with markup and control characters is recorded, and shown as text", async () => {
  const name = `${"x".repeat(100_000)}\n\u202e<img src=x>`;
  const { url } = await (await deploy()).instance(() => ({ ...ALICE, name }));

  await send(urlWith(url, PAUSE), "POST", OWN_FORM);

  expect((await send(url)).body).toMatch(/\(by \.{3}x{1,80} \\u\{202e\}&#60;img src=x&#62;\)/);
});

test("a pause shows at once, although the pages were just cached, also after a redirect to another instance", async () => {
  const { instance } = await deploy();
  const [a, b] = [(await instance()).url, (await instance()).url];
  for (const url of [a, urlWith(a, JOB), urlWith(b, JOB)])
    expect((await send(url)).body).toContain("not run yet");

  const { headers } = await send(urlWith(a, PAUSE), "POST", OWN_FORM, "reason=bank+outage");

  for (const url of [a, urlWith(a, JOB), new URL(headers.location ?? "", b)]) {
    expect((await send(url)).body).toContain("bank outage");
  }
});

test("a Run form works on any instance, but only once", async () => {
  const { time, instance, work, report, passTimeUntil } = await deploy();
  const [a, b] = [(await instance()).url, (await instance()).url];

  for (const runs of [1, 2]) {
    const form = await runFormOf(a);
    expect((await passTimeUntil(send(new URL(form.search, b), "POST", OWN_FORM))).status).toBe(303);
    await time.advance(5_000);
    expect((await passTimeUntil(send(form, "POST", OWN_FORM))).body).toContain("started nothing");
    expect(work).toHaveBeenCalledTimes(runs);
  }
  expect((await report())?.lastRun?.requestedBy).toBe("alice");
});

test.each([
  ["job=report&action=run&after=0", 400, "the form is incomplete"],
  ["job=report&action=run&scheduledAt=now", 400, "the form is incomplete"],
  ["job=other&action=resume", 409, "There is no such job"],
])("the form %s gets status %d", async (query, status, text) => {
  const { url } = await (await deploy()).instance();
  expect(await send(new URL(`?${query}`, url), "POST", OWN_FORM)).toMatchObject({
    status,
    body: expect.stringContaining(text),
  });
});

test("a Rerun form starts nothing if that run has succeeded since the page was loaded", async () => {
  const { time, instance, passTimeUntil } = await deploy();
  const { url, locker } = await instance();
  const work = vi.fn().mockRejectedValueOnce(new Error("disk full"));
  await locker.schedule("sync", { cron: "*/5 * * * *", retries: 1, retryDelayMs: 20_000 }, work);
  while (work.mock.calls.length === 0) await time.advance(5_000);
  const form = formIn((await send(urlWith(url, { job: "sync" }))).body, "run", url);
  await time.advance(60_000);

  expect((await passTimeUntil(send(form, "POST", OWN_FORM))).body).toContain("has succeeded in the meantime");
  expect(work).toHaveBeenCalledTimes(2);
});

test("a bug in planning a run fails the page, rather than disabling its button", async () => {
  const { url, locker } = await (await deploy()).instance();
  vi.spyOn(locker.admin, "planRun").mockRejectedValue(new TypeError("a bug"));
  const { body } = await send(urlWith(url, JOB));
  expect([body.includes("internal error"), body.includes("action=run")]).toEqual([true, false]);
});

test("a dashboard that is shutting down starts no run", async () => {
  const { time, instance, work, passTimeUntil } = await deploy();
  const { locker } = await instance();
  const url = await serve(
    createHandler(locker, { identify: async () => ALICE, signal: AbortSignal.abort() }),
  );

  expect((await passTimeUntil(send(await runFormOf(url), "POST", OWN_FORM))).status).toBe(409);
  await time.advance(5_000);
  expect(work).not.toHaveBeenCalled();
});

test("a double click starts one run, even if one instance stalls after it has checked the form", async () => {
  const { time, instance, work, passTimeUntil } = await deploy();
  const [a, b] = [await instance(), await instance()];
  const form = await runFormOf(a.url);
  const requestRun = a.locker.admin.requestRun.bind(a.locker.admin);
  a.locker.admin.requestRun = async (...args) => {
    await send(new URL(form.search, b.url), "POST", OWN_FORM);
    await time.sleep(2_000);
    return requestRun(...args);
  };

  await passTimeUntil(send(form, "POST", OWN_FORM));
  await time.advance(5_000);

  expect(work).toHaveBeenCalledTimes(1);
});

test("nothing is sent to the backends once the page is closed, although the run that it started goes on", async () => {
  const { time, instance, report, passTimeUntil } = await deploy({ runMs: 600_000 });
  const { url, backend } = await instance();
  await send(url);
  await passTimeUntil(send(await runFormOf(url), "POST", OWN_FORM));
  const calls = { ...backend.calls };

  await time.advance(300_000);

  expect(backend.calls).toEqual(calls);
  expect((await report())?.state).toBe("running");
});

test("a request that no host takes is reported to its sender, and doesn't stay on the page", async () => {
  const { job, instance, passTimeUntil } = await deploy();
  const { url } = await instance();
  await job.stop();

  const { status, body } = await passTimeUntil(send(await runFormOf(url), "POST", OWN_FORM));

  expect([status, body.includes("no host took")]).toEqual([409, true]);
  expect((await send(url)).body).not.toContain("no host took");
});

test("closing the locker ends the wait for a host, and later requests get status 503", async () => {
  const { time, job, instance, passTimeUntil } = await deploy();
  const { url, locker, backend } = await instance();
  await job.stop();
  const waiting = send(await runFormOf(url), "POST", OWN_FORM);
  while (backend.calls.swapJob < 2) await time.advance(50);

  await passTimeUntil(locker.close());

  expect((await waiting).status).toBe(409);
  expect((await send(url)).status).toBe(503);
});
