/** Who gets a lock from `quorum-lock serve`. Connections from other hosts are simulated without a network. */
import { once } from "node:events";
import { createConnection, type AddressInfo, type Socket } from "node:net";
import { duplexPair, type Duplex } from "node:stream";
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { createLocker } from "../../../../src/api/create-locker.js";
import type { Locker } from "../../../../src/api/locker.js";
import { memory } from "../../../../src/backends/memory.js";
import { printError } from "../../../../src/cli/output/terminal.js";
import { createHealthCheck } from "../../../../src/cli/serve/health-check.js";
import { createJobMetricsExporter } from "../../../../src/cli/serve/job-metrics.js";
import { createLockServer } from "../../../../src/cli/serve/lock-server.js";
import type { NotRun } from "../../../../src/jobs/run/run-outcome.js";
import { faulty } from "../../../../src/testing/index.js";

vi.mock("../../../../src/cli/output/terminal.js", { spy: true });

let locker: Locker;
beforeEach(() => {
  locker = createLocker({ backends: [memory(), memory(), memory()] });
});
afterEach(() => locker.close());

interface Ends {
  readonly remoteAddress: string;
  readonly localAddress: string;
}

const LOCAL: Ends = { remoteAddress: "127.0.0.1", localAddress: "127.0.0.1" };

/** The client's end of a connection. */
function connect(ends: Ends = LOCAL): Duplex {
  const [client, server] = duplexPair();
  createLockServer(locker).emit("connection", Object.assign(server, ends));
  return client.on("error", () => undefined);
}

interface Asked {
  readonly line?: string;
  readonly headers?: readonly string[];
  readonly ends?: Ends;
}

function textOf({ line = "POST /lock?key=k&waitMs=0", headers = ["host: 127.0.0.1:7460"] }: Asked): string {
  return [`${line} HTTP/1.1`, ...headers, "", ""].join("\r\n");
}

/** From the status to the end of the first line of the body. */
async function ask(asked: Asked): Promise<string> {
  const client = connect(asked.ends);
  client.write(Buffer.from(textOf(asked), "latin1"));
  let answer = "";
  for await (const part of client) {
    answer += String(part);
    if (answer.includes("}")) break;
  }
  return answer.slice("HTTP/1.1 ".length);
}

const HOST = "host: localhost";
const from = (remoteAddress: string, localAddress = remoteAddress): Ends => ({ remoteAddress, localAddress });
const lock = (query: string): Asked => ({ line: `POST /lock?${query}` });

test.each<readonly [who: string, asked: Asked]>([
  ["a process on this host", {}],
  ["one that says localhost", { headers: ["Host: LOCALHOST"] }],
  ["one that uses IPv6", { ends: from("::1"), headers: ["host: [::1]:7460"] }],
  ["one that uses IPv4 through IPv6", { ends: from("::ffff:127.0.0.1") }],
  ["one that sends an empty body", { headers: [HOST, "content-length: 0"] }],
  ["one that asks for another protocol", { headers: [HOST, "connection: upgrade", "upgrade: h2c"] }],
])("%s gets a lock", async (_who, asked) => {
  expect(await ask(asked)).toMatch(/^200 /);
});

test.each<readonly [status: number, who: string, asked: Asked]>([
  [403, "another host", { ends: from("192.0.2.7", "192.0.2.1") }],
  [403, "another host that says localhost", { ends: from("192.0.2.7", "192.0.2.1"), headers: [HOST] }],
  [403, "another host behind the proxy of a service mesh", { ends: from("127.0.0.6", "192.0.2.1") }],
  [403, "another host whose address only looks local", { ends: from("::127.0.0.1") }],
  [403, "a web page", { headers: [HOST, "origin: https://page.example"] }],
  [403, "a web page without an origin", { headers: [HOST, "Origin: null"] }],
  [403, "a web page whose name leads to this host", { headers: ["host: localhost.example:7460"] }],
  [403, "the same, for metrics", { line: "GET /metrics", headers: ["host: 127.0.0.1.example"] }],
  [404, "the preflight of a web page", { line: "OPTIONS /lock?key=k" }],
  [404, "a link", { line: "GET /lock?key=k" }],
  [404, "a request for a proxy", { line: "POST http://localhost/lock?key=k" }],
  [400, "a body of known length", { headers: [HOST, "content-length: 3"] }],
  [400, "two lengths", { headers: [HOST, "content-length: 0", "transfer-encoding: chunked"] }],
  [400, "no host", { headers: [] }],
  [400, "a long key", lock(`key=${"k".repeat(20_000)}`)],
])("%i for %s", async (status, _who, asked) => {
  const answer = await ask(asked);
  expect(answer).toMatch(new RegExp(`^${status} `));
  expect(answer).not.toMatch(/access-control/i);
  expect(locker.status()).toMatchObject({ leases: 0, waiters: 0 });
});

test.each([
  ["", "INVALID_KEY"],
  ["key=", "INVALID_KEY"],
  ["key=caf%E9", "INVALID_KEY"],
  ["key=a&key=b", "INVALID_OPTION"],
  ["key=a&wait=5", "INVALID_OPTION"],
  ["key=a&waitMs=5s", "INVALID_OPTION"],
  ["key=a&waitMs=", "INVALID_OPTION"],
  ["key=a&waitMs=99999999999999999999", "INVALID_OPTION"],
  ["key=a&ifUnknown=skip", "INVALID_OPTION"],
  ["key=a&ttlMs=1", "INVALID_OPTION"],
  ["key=a&permits=0", "INVALID_OPTION"],
  ["key=a&permits=2&everyMs=1000", "INVALID_OPTION"],
  ["key=a&everyMs=1000&scheduledAt=1", "INVALID_OPTION"],
  ["key=a&scheduledAt=tomorrow", "INVALID_OPTION"],
  ["key=a&scheduledAt=2026-12-20T04:00", "INVALID_OPTION"],
])("400 for the options %j", async (query, code) => {
  const answer = await ask(lock(query));
  expect(answer).toMatch(/^400 /);
  expect(answer).toContain(`"code":"${code}"`);
});

test("the scheduled time may have the zone of `date -Iseconds`, and a second client sees another owner", async () => {
  const scheduled = Math.floor(Date.now() / 60_000) * 60_000;
  const job = (ms: number): string =>
    `key=a&waitMs=0&scheduledAt=${new Date(ms).toISOString().slice(0, 16)}+00:00`;
  const holder = connect();
  holder.write(textOf(lock(job(scheduled - 60_000))));
  expect(String((await once(holder, "data"))[0])).toMatch(/^HTTP\/1.1 200 /);
  expect(await ask(lock(job(scheduled)))).toMatch(/^409 [^]*still-running[^]*held by another owner/);
  holder.destroy();
});

test("a misspelled option gets a suggestion", async () => {
  expect(await ask(lock("key=a&scheduled_at=1"))).toContain(
    String.raw`unknown option \"scheduled_at\" (did you mean scheduledAt?)`,
  );
  expect(await ask(lock("key=a&colour=red"))).toContain("; expected one of key, ");
});

test("the error for passing the current time as scheduledAt doesn't assume a JavaScript client", async () => {
  const now = new Date(Date.now() - 1_000).toISOString().replace(/\d{3}Z$/, "123Z");
  const answer = await ask(lock(`key=a&scheduledAt=${now}`));
  expect(answer).toMatch(/^400 [^]*scheduledAt must be the scheduled time.*not the current time/);
  expect(answer).not.toContain("new Date");
});

test("a probe may send HEAD", async () => {
  const probe = connect();
  probe.write(textOf({ line: "HEAD /health" }));
  expect(String((await once(probe, "data"))[0])).toMatch(/^HTTP\/1.1 200 /);
});

test("a key that is not encoded is an error with a remedy", async () => {
  expect(await ask(lock(Buffer.from("key=café").toString("latin1")))).toMatch(/^400 [^]*write caf%C3%A9/);
});

/** By TCP, where the two sides of a connection end by themselves. */
async function connectByTcp(server = createLockServer(locker)): Promise<Socket> {
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  const client = createConnection((server.address() as AddressInfo).port, "127.0.0.1");
  client.once("close", () => server.close()).on("error", () => undefined);
  return client.setEncoding("utf8");
}

test("a connection ends with its answer", async () => {
  const server = createLockServer(locker);
  server.keepAliveTimeout = 0;
  const client = await connectByTcp(server);
  client.write(textOf({ line: "GET /health" }));
  await once(client.resume(), "close");
});

test("a second request on a connection ends both", async () => {
  const client = await connectByTcp();
  client.write(textOf({}) + textOf(lock("key=second")));
  await once(client.resume(), "close");
  await vi.waitFor(() => expect(locker.status()).toMatchObject({ leases: 0, waiters: 0 }));
});

test("a client that closes only its side hears that its lock is over", async () => {
  const client = await connectByTcp();
  client.write(textOf({}));
  let answer = String((await once(client, "data"))[0]);
  client.on("data", (part) => (answer += String(part))).end();
  await once(client, "close");
  expect(answer).toMatch(/"untilMs":\d\d+}[^]*{"untilMs":0,/);
  await vi.waitFor(() => expect(locker.status().leases).toBe(0));
});

const CHUNKED = [HOST, "transfer-encoding: chunked"];
const lastChunk = (text: string): string => `${text.length.toString(16)}\r\n${text}\r\n0\r\n\r\n`;

test.each([
  ["succeeded", { outcome: "succeeded" }],
  ["failed: disk full", { outcome: "failed" }],
  ["failed", { outcome: "failed", reason: expect.stringContaining("no reason given") }],
  [`failed: ${"long ".repeat(50_000)}`, { outcome: "failed" }],
  ["done", { outcome: "interrupted" }],
])("body %# records the outcome, although the client disconnects right after it", async (body, run) => {
  const client = await connectByTcp();
  client.write(textOf({ ...lock("key=k&everyMs=60000"), headers: CHUNKED }));
  await once(client, "data");
  client.end(lastChunk(body));
  await vi.waitFor(() => expect(locker.status().leases).toBe(0));
  expect((await locker.admin.job("k"))?.runs).toMatchObject([run]);
});

test("an outcome that is sent before the lock is granted is rejected", async () => {
  const holder = await locker.acquire("k");
  const client = await connectByTcp();
  client.write(textOf({ ...lock("key=k&everyMs=60000"), headers: CHUNKED }) + lastChunk("succeeded"));
  expect(String((await once(client, "data"))[0])).toMatch(/^HTTP\/1.1 400 /);
  await holder.release();
  await vi.waitFor(() => expect(locker.status()).toMatchObject({ leases: 0, waiters: 0 }));
  expect((await locker.admin.job("k"))?.succeededAt).toBeUndefined();
});

test("a client without a label is not shown as the sidecar's process", async () => {
  const client = connect();
  client.write(textOf({}));
  await once(client, "data");
  expect((await locker.admin.inspect("k")).label).toMatch(/^unlabeled client on /);
  client.destroy();
});

test("/health fails unless a quorum of backends answers", async () => {
  await locker.close();
  const backends = [faulty(memory()), faulty(memory()), faulty(memory())] as const;
  locker = createLocker({ backends });
  expect(await ask({ line: "GET /health" })).toMatch(/^200 /);
  backends[0].kill();
  expect(await ask({ line: "GET /health" })).toMatch(/^200 /);
  backends[1].kill();
  expect(await ask({ line: "GET /health" })).toMatch(/^503 /);
});

test("/health and /metrics ask the backends at most once a second", async () => {
  const now = vi.spyOn(performance, "now").mockReturnValue(Math.ceil(performance.now()));
  onTestFinished(() => now.mockRestore());
  await locker.close();
  const backend = faulty(memory());
  locker = createLocker({ backends: [backend] });
  const listings = vi.spyOn(locker.admin, "iterateJobs");
  const [hasQuorum, page] = [createHealthCheck(locker), createJobMetricsExporter(locker)];
  let reads = 0;
  for (const [laterMs, count] of [
    [0, 1],
    [999, 1],
    [1, 2],
  ] as const) {
    now.mockReturnValue(performance.now() + laterMs);
    const before = backend.calls.read;
    expect(await hasQuorum()).toBe(true);
    reads += backend.calls.read - before;
    expect(await page.text()).toContain("dlock_jobs_incomplete 0");
    // One key, and the metadata record.
    expect(reads).toBe(2 * count);
    expect(listings).toHaveBeenCalledTimes(count);
  }
});

test("HTTP/1.0 is no way around the check of the Host header", async () => {
  const client = connect();
  client.write("POST /lock?key=k HTTP/1.0\r\n\r\n");
  expect(String((await once(client, "data"))[0])).toMatch(/^HTTP\/1.1 403 /);
});

test("a bug gets status 500, without its details", async () => {
  vi.spyOn(locker, "withLock").mockRejectedValue(new TypeError("a test says so"));
  vi.mocked(printError).mockReturnValueOnce();
  expect(await ask({})).toMatch(/^500 [^]*{"message":"internal error"}/);
  expect(printError).toHaveBeenLastCalledWith(expect.stringContaining("TypeError: a test says so"));
});

test("the response ends at once if the lease is lost before its first line", async () => {
  const lease = await locker.acquire("k");
  await locker.admin.forceRelease("k");
  await expect(lease.extend()).rejects.toMatchObject({ code: "LEASE_LOST" });
  vi.spyOn(locker, "withLock").mockImplementation(async (_key, _options, job) => job(lease as never));
  const client = await connectByTcp();
  client.write(textOf({}));
  expect((await client.toArray()).join("")).toMatch(/{"untilMs":0,.*LEASE_LOST/);
});

/** Clients ignore a 409, so it is only for a run that some host or an operator is known to be taking care of. */
const IS_TAKEN_CARE_OF: Readonly<Record<NotRun["reason"], boolean>> = {
  "already-ran": true,
  superseded: true,
  paused: true,
  "still-running": true,
  "retry-pending": true,
  "no-quorum": false,
  unknown: false,
  "clock-ahead": false,
  "lock-lost": false,
};

test.each(Object.entries(IS_TAKEN_CARE_OF))(
  "a run that is skipped as %s may be ignored: %s",
  async (reason, mayIgnore) => {
    vi.spyOn(locker, "runOnce").mockResolvedValue({ ran: false, reason } as NotRun);
    expect(await ask(lock("key=k&everyMs=60000"))).toMatch(mayIgnore ? /^409 / : /^503 /);
  },
);
