import { describe, expect, test } from "vitest";
import { memoryGuard } from "../../../../src/guard/memory.js";
import { instrumentLocker } from "../../../../src/integrations/opentelemetry.js";
import { createMetricsExporter } from "../../../../src/integrations/prometheus.js";
import { MAX_GROUPS } from "../../../../src/integrations/telemetry/groups.js";
import { createStage, startedClient, startedStage, type Client } from "../../core/locker/stage.js";
import { createSdk, seriesOf, type Series } from "./collected.js";
import { tryWithDetails } from "../../../support/try-with-details.js";
import { OBSERVE } from "../../../../src/core/locker/report/events.js";

const ACQUIRED = "dlock_lock_acquired_total";
const RELEASED = "dlock_lock_released_total";
const HOLDS = "dlock_lock_hold_duration_seconds_count";
const HELD = "dlock_lock_hold_duration_seconds_sum";

const failed = (reason: string): string => `dlock_lock_failed_total{error_type="${reason}"}`;
const lost = (reason: string): string => `dlock_lock_lost_total{error_type="${reason}"}`;

/** Both exporters on one locker. Their measurements must be equal at every scrape. */
function measured({ locker }: Client, groupKey?: (key: string) => string): () => Promise<Series> {
  const options = groupKey === undefined ? {} : { groupKey };
  const page = createMetricsExporter(locker, options);
  const sdk = createSdk();
  instrumentLocker(locker, { ...options, meterProvider: sdk.provider });
  return async () => {
    // A new series begins with 0.
    page.text();
    const series = seriesOf(page.text());
    const inSeconds = ([name, value]: [string, number]): [string, unknown] => {
      // Each exporter reads the clock for itself when a lock is won.
      if (name.includes("_timestamp_") && value > 0) return [name, expect.closeTo(value, 1)];
      // A sum of floats depends on the order of its terms.
      return [name, name.includes("_seconds_sum") ? expect.closeTo(value, 9) : value];
    };
    expect(await sdk.collect()).toEqual(Object.fromEntries(Object.entries(series).map(inSeconds)));
    return series;
  };
}

/** The counters that are not 0. */
function counted(series: Series): Series {
  return Object.fromEntries(
    Object.entries(series).filter(([name, value]) => name.includes("_total") && value !== 0),
  );
}

test("a write that a guard rejects is counted and logged", async () => {
  const lines: unknown[] = [];
  const log = (fields: object, text: string): void => void lines.push([fields, text]);
  const quiet = (): void => undefined;
  const { stage, ...client } = await startedStage({
    logger: { debug: quiet, info: quiet, warn: quiet, error: log },
  });
  const [scrape, guard] = [measured(client), memoryGuard()];
  guard.check({ key: "b", token: 2 ** 53 - 2 });
  await stage.error(client.locker.withLock(["a", "b"], guard.check));

  expect(counted(await scrape())).toEqual({
    [ACQUIRED]: 2,
    [RELEASED]: 2,
    'dlock_lock_write_rejected_total{error_type="STALE_TOKEN"}': 1,
  });
  expect(lines).toMatchObject([
    [{ lockEvent: "writeRejected", key: "b", code: "STALE_TOKEN" }, expect.stringContaining('on "b": token')],
  ]);
});

describe("locks are counted once", () => {
  test("by acquire, tryAcquire and withLock", async () => {
    const { stage, ...client } = await startedStage();
    const scrape = measured(client);
    const lease = await stage.wait(client.locker.acquire("a"));
    await stage.wait(tryWithDetails(client.locker, "a"));
    await stage.time.advance(300);
    await stage.wait(lease.release());
    await stage.wait(lease.release());
    const second = await stage.wait(tryWithDetails(client.locker, "b"));
    if (second.acquired) await stage.wait(second.release());
    await stage.error(client.locker.withLock("c", () => Promise.reject(new Error("of the job"))));
    const series = await scrape();
    expect(counted(series)).toEqual({ [ACQUIRED]: 3, [RELEASED]: 3, [failed("LOCK_HELD")]: 1 });
    expect(series[HOLDS]).toBe(3);
    expect(series[HELD]).toBeCloseTo(0.3, 2);
  });

  test("when a lock is left to expire", async () => {
    const { stage, ...client } = await startedStage();
    const scrape = measured(client);
    await stage.wait(client.locker.acquire("a", { keepAlive: false }));
    await stage.time.advance(2_000);
    expect(counted(await scrape())).toEqual({ [ACQUIRED]: 1, [RELEASED]: 1 });
  });

  test("when a lease is lost and released afterwards", async () => {
    const { stage, ...client } = await startedStage();
    const scrape = measured(client);
    const lease = await stage.wait(client.locker.acquire("a"));
    client.process.stall(1_500);
    await stage.time.advance(2_000);
    await stage.wait(lease.release());
    const series = await scrape();
    expect(counted(series)).toEqual({ [ACQUIRED]: 1, [lost("expired")]: 1 });
    expect(series[HOLDS]).toBe(1);
  });
});

test("every call that gets no lock is counted with its reason", async () => {
  const stage = createStage();
  const [holder, client] = [await startedClient(stage), await startedClient(stage)];
  const scrape = measured(client);
  await stage.wait(holder.locker.acquire("a", { ttlMs: 60_000, keepAlive: false }));
  const aborted = new AbortController();
  const waits = Promise.allSettled(
    [1, 2].map(() => client.locker.acquire("a", { waitMs: 60_000, signal: aborted.signal })),
  );
  await stage.error(client.locker.acquire("a", { waitMs: 100 }));
  expect((await scrape())["dlock_lock_waiters"]).toBe(2);
  aborted.abort();
  await stage.wait(waits);
  for (const link of client.links) link.kill();
  await stage.error(client.locker.acquire("a", { waitMs: 0 }));
  const last = Promise.allSettled([client.locker.acquire("a")]);
  await stage.wait(client.locker.close());
  await stage.wait(last);
  expect(counted(await scrape())).toEqual({
    [failed("LOCK_HELD")]: 1,
    [failed("ABORTED")]: 2,
    [failed("NO_QUORUM")]: 1,
    [failed("CLOSED")]: 1,
  });
});

test("the gauges show waiters, leases and backends of this moment", async () => {
  const stage = createStage();
  const client = stage.client();
  const scrape = measured(client);
  const state = (backend: string, of: string): string =>
    `dlock_backend_state{dlock_backend="${backend}",dlock_state="${of}"}`;
  expect(await scrape()).toMatchObject({ dlock_lock_leases: 0, [state("b1", "unknown")]: 1 });
  const lease = await stage.wait(client.locker.acquire("a"));
  expect(await scrape()).toMatchObject({
    dlock_lock_leases: 1,
    [state("b1", "unknown")]: 0,
    [state("b1", "voting")]: 1,
    'dlock_backend_latency_seconds{dlock_backend="b1"}': 0,
  });
  client.links[0]?.kill();
  stage.memoryBackends[1]?.restart("lost");
  await stage.wait(lease.release());
  await stage.wait(tryWithDetails(client.locker, "b"));
  expect(await scrape()).toMatchObject({
    dlock_lock_leases: 0,
    [state("b1", "faulty")]: 1,
    [state("b1", "voting")]: 0,
    [state("b2", "quarantined")]: 1,
    [state("b3", "voting")]: 1,
  });
});

test("the gauges count a call once, however many locks it takes inside", async () => {
  const { stage, ...client } = await startedStage();
  const scrape = measured(client);
  const gauges = async (): Promise<readonly unknown[]> => {
    const { dlock_lock_waiters: waiters, dlock_lock_leases: leases } = await scrape();
    return [waiters, leases];
  };
  const { locker } = client;
  const writes = locker.readWriteLock("data").withWrite(() => stage.time.sleep(100));
  await stage.time.advance(50);
  expect(await gauges()).toEqual([0, 1]);
  await stage.wait(writes);
  const semaphore = locker.semaphore("s", { permits: 3 });
  const held = await stage.wait(Promise.all([1, 2, 3].map(() => semaphore.acquire({ keepAlive: true }))));
  const waits = semaphore.acquire({ waitMs: 500 });
  await stage.time.advance(100);
  expect(await gauges()).toEqual([1, 3]);
  await stage.error(waits);
  await stage.wait(Promise.all(held.map((lease) => lease.release())));
  expect(await gauges()).toEqual([0, 0]);
});

test("a lock shows its age also where another process has it", async () => {
  const stage = createStage();
  const [holder, other] = [await startedClient(stage), await startedClient(stage)];
  const scrape = measured(other);
  const since = stage.time.process().wallMs() / 1_000;
  await stage.wait(holder.locker.acquire("a", { keepAlive: true }));
  await stage.time.advance(60_000);
  await stage.error(other.locker.acquire("a"));
  expect((await scrape())["dlock_lock_held_since_timestamp_seconds"]).toBeCloseTo(since, 0);
});

test("a leader's lock has no age, unlike a job's", async () => {
  const { stage, ...client } = await startedStage();
  const scrape = measured(client);
  const untilAborted = ({ signal }: { signal: AbortSignal }): Promise<unknown> =>
    new Promise((resolve) => signal.addEventListener("abort", resolve));
  void client.locker.runAsLeader("leader", untilAborted);
  await stage.time.advance(60_000);
  expect(await scrape()).toMatchObject({ [ACQUIRED]: 1, dlock_lock_held_since_timestamp_seconds: 0 });

  await stage.wait(client.locker.acquire("job"));
  expect((await scrape())["dlock_lock_held_since_timestamp_seconds"]).toBeGreaterThan(0);
});

describe("keys are counted in groups", () => {
  const grouped = (group: string): string => `${ACQUIRED}{dlock_group="${group}"}`;

  test("that the user names; a key without a name is in 'other'", async () => {
    const { stage, ...client } = await startedStage();
    const scrape = measured(client, (key) => {
      if (key === "odd") throw new Error("of the user");
      return key.split(":")[1] === undefined ? "" : (key.split(":")[0] ?? "");
    });
    for (const key of ["invoice:1", "invoice:2", "user:1", "odd", "none"]) {
      await stage.wait(client.locker.acquire(key));
    }
    const series = await scrape();
    expect(series).toMatchObject({ [grouped("invoice")]: 2, [grouped("user")]: 1, [grouped("other")]: 2 });
    // Otherwise Prometheus would not see the first loss as an increase.
    expect(series['dlock_lock_lost_total{dlock_group="user",error_type="expired"}']).toBe(0);
  });

  test("up to a limit", async () => {
    const { stage, ...client } = await startedStage();
    const page = createMetricsExporter(client.locker, { groupKey: (key) => key });
    for (let i = 0; i < MAX_GROUPS + 5; i++) await stage.wait(client.locker.acquire(`key-${i}`));
    const series = seriesOf(page.text());
    expect(Object.keys(series).filter((name) => name.startsWith(ACQUIRED))).toHaveLength(MAX_GROUPS + 1);
    expect(series[grouped("other")]).toBe(5);
  });

  test("whose names are escaped", async () => {
    const { stage, ...client } = await startedStage();
    const page = createMetricsExporter(client.locker, { groupKey: () => 'a"b\\c\nd' });
    await stage.wait(client.locker.acquire("a"));
    expect(page.text()).toContain(`${ACQUIRED}{dlock_group="a\\"b\\\\c\\nd"} 1\n`);
  });
});

test("several lockers share one page, which can be stopped", async () => {
  const stage = createStage();
  const clients = [await startedClient(stage), await startedClient(stage)];
  const page = createMetricsExporter(clients.map(({ locker }) => locker));
  const acquire = (key: string): Promise<unknown> =>
    stage.wait(Promise.all(clients.map(({ locker }, i) => locker.acquire(`${key}${i}`))));
  await acquire("a");
  page.stop();
  await acquire("b");
  expect(seriesOf(page.text())).toMatchObject({ [ACQUIRED]: 2, dlock_lock_leases: 4 });
});

test("a new group begins with 0, so that an alert sees its first failure", async () => {
  const { stage, ...client } = await startedStage();
  const page = createMetricsExporter(client.locker, { groupKey: (key) => key });
  page.text();
  for (const link of client.links) link.kill();
  await stage.wait(tryWithDetails(client.locker, "a"));
  const series = `dlock_lock_failed_total{dlock_group="a",error_type="NO_QUORUM"}`;
  expect([1, 2].map(() => seriesOf(page.text())[series])).toEqual([0, 1]);
});

test("the locker that sees a problem determines a server's state, as long as its observation is recent", async () => {
  const stage = createStage();
  const [busy, idle] = [await startedClient(stage), stage.client()];
  const page = createMetricsExporter([busy.locker, idle.locker]);
  busy.links[0]?.kill();
  await stage.wait(tryWithDetails(busy.locker, "a"));
  const states = (): readonly string[] =>
    Object.entries(seriesOf(page.text())).flatMap(([name, value]) =>
      value === 1 ? (/dlock_state="(\w+)"/.exec(name)?.[1] ?? []) : [],
    );
  expect(states()).toEqual(["faulty", "voting", "voting"]);
  await busy.locker.close();
  await stage.time.advance(1_000_000);
  expect(states()).toEqual(["unknown", "voting", "voting"]);
});

test("the last OpenTelemetry collection includes the counts of a locker that is no longer measured", async () => {
  const { stage, ...client } = await startedStage();
  const sdk = createSdk();
  const stop = instrumentLocker(client.locker, { meterProvider: sdk.provider });
  await stage.wait(client.locker.acquire("a"));
  stop();
  expect(await sdk.collect()).toMatchObject({ [ACQUIRED]: 1, [failed("NO_QUORUM")]: 0 });
});

test("without an SDK nobody listens to the locker", async () => {
  const { locker } = createStage().client();
  const heard: string[] = [];
  const spied = { ...locker, status: () => locker.status(), [OBSERVE]: () => void heard.push("observe") };
  instrumentLocker(spied as never);
  expect(heard).toEqual([]);
  createMetricsExporter(spied as never);
  expect(heard).toEqual(["observe"]);
});

test("invalid arguments are rejected by name", () => {
  const { locker } = createStage().client();
  expect(() => createMetricsExporter([])).toThrow(/lockers must be a locker, or an array of lockers/);
  expect(() => createMetricsExporter({} as never)).toThrow(/lockers must be/);
  expect(() => createMetricsExporter(locker, { groupKey: "invoice" as never })).toThrow(
    /groupKey must be a function/,
  );
  expect(() => instrumentLocker(locker, { group: 1 } as never)).toThrow(
    /unknown option "group"; expected one of/,
  );
});
