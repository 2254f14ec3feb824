/** The dashboard and the alerts of examples/, tried by a real Prometheus that reads the real page. */
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, expect, test } from "vitest";
import { parse } from "yaml";
import { resolveServer } from "../../../scripts/servers.mjs";
import { memory } from "../../../src/backends/memory.js";
import { memoryGuard } from "../../../src/guard/memory.js";
import { createLocker, type Locker } from "../../../src/index.js";
import { createMetricsExporter, type MetricsExporter } from "../../../src/integrations/prometheus.js";
import { faulty } from "../../../src/testing/index.js";
import { describeWithServer } from "../../support/servers/needs.js";
import { startPrometheus, type RunningPrometheus } from "../../support/servers/start-prometheus.js";
import { waitUntil } from "../../support/servers/wait-until.js";

const EXAMPLES = fileURLToPath(new URL("../../../examples/", import.meta.url));
const ALERTS = join(EXAMPLES, "prometheus-alerts.yaml");

interface Dashboard {
  readonly panels: readonly {
    readonly title: string;
    readonly targets?: readonly { readonly expr: string }[];
  }[];
}
interface Rules {
  readonly groups: readonly {
    readonly rules: readonly { readonly alert: string; readonly expr: string }[];
  }[];
}

const { panels } = JSON.parse(readFileSync(join(EXAMPLES, "grafana-dashboard.json"), "utf8")) as Dashboard;
const rules = (parse(readFileSync(ALERTS, "utf8")) as Rules).groups.flatMap((group) => group.rules);
const queries = panels.flatMap(({ title, targets = [] }) => targets.map(({ expr }) => ({ title, expr })));

/** A query as Grafana sends it. */
function sent(expr: string): string {
  return expr.replaceAll("$__rate_interval", "10s").replaceAll("$job", ".*");
}

function namesIn(text: string): readonly string[] {
  return [...new Set(text.match(/\bdlock_(?:lock|backend)_\w+/g))].sort();
}

await describeWithServer("prometheus", "the dashboard and the alerts", (name) => {
  const backends = ["a", "b", "c"].map((each) => faulty(memory({ name: each })));
  let locker: Locker;
  let page: MetricsExporter;
  let server: Server;
  let prometheus: RunningPrometheus;
  let folder: string;
  let cycles = 0;

  async function cycle(): Promise<void> {
    await locker.withLock("invoice:1", () => undefined);
    cycles++;
  }

  beforeAll(async () => {
    locker = createLocker({ backends, ttlMs: 1_000 });
    locker.on("warning", () => undefined);
    page = createMetricsExporter(locker, { groupKey: (key) => key.slice(0, key.indexOf(":")) });
    server = createServer((_request, response) => {
      response.setHeader("content-type", page.contentType);
      response.end(page.text());
    });
    await new Promise<void>((resolve) => void server.listen(0, "127.0.0.1", resolve));
    folder = await mkdtemp(join(tmpdir(), "quorum-lock-alerts-"));
    const fast = join(folder, "alerts.yaml");
    // So that the locks of the other tests are long ago.
    await writeFile(fast, readFileSync(ALERTS, "utf8").replaceAll(/\[[13]m\]/g, "[3s]"));
    prometheus = await startPrometheus([(server.address() as AddressInfo).port], fast);
  });
  afterAll(async () => {
    await prometheus?.stop();
    server.close();
    await locker.close();
    await rm(folder, { recursive: true, force: true });
  });

  async function valueOf(query: string): Promise<number | undefined> {
    const { result } = (await prometheus.ask("query", { query })) as {
      readonly result: readonly { readonly value: readonly [number, string] }[];
    };
    return result[0] === undefined ? undefined : Number(result[0].value[1]);
  }

  test("name only metrics that the page has, and the dashboard shows all of them", async () => {
    await cycle();
    const known = namesIn(page.text().replaceAll(/^#.*$/gm, ""));
    expect(known.length).toBeGreaterThan(10);
    const alerts = namesIn(rules.map(({ expr }) => expr).join("\n"));
    expect(alerts.filter((each) => !known.includes(each))).toEqual([]);
    const shown = namesIn(queries.map(({ expr }) => expr).join("\n"));
    expect(shown).toEqual(known.filter((each) => !/_(count|sum)$/.test(each)));
  });

  test("the page and the rules are as Prometheus wants them", async () => {
    const found = await resolveServer(name);
    if ("missing" in found) throw new Error(found.missing);
    const promtool = join(dirname(found.command), "promtool");
    expect(execFileSync(promtool, ["check", "metrics"], { input: page.text(), encoding: "utf8" })).toBe("");
    expect(execFileSync(promtool, ["check", "rules", ALERTS], { encoding: "utf8" })).toMatch(/5 rules found/);
  });

  /**
   * Expects whether an alert fires, by default after six minutes of these series. They have a value for every
   * 15 seconds.
   */
  async function expectAlert(
    alert: string,
    fires: boolean,
    input: Readonly<Record<string, string>>,
    after = "6m",
  ) {
    const found = await resolveServer(name);
    if ("missing" in found) throw new Error(found.missing);
    const scenario = {
      interval: "15s",
      input_series: Object.entries(input).map(([series, values]) => ({ series, values })),
      promql_expr_test: [
        {
          expr: `count(ALERTS{alertname="${alert}",alertstate="firing"})`,
          eval_time: after,
          exp_samples: fires ? [{ labels: "{}", value: 1 }] : [],
        },
      ],
    };
    const file = join(folder, "scenario.json");
    await writeFile(file, JSON.stringify({ rule_files: [ALERTS], tests: [scenario] }));
    const promtool = join(dirname(found.command), "promtool");
    expect(execFileSync(promtool, ["test", "rules", file], { encoding: "utf8" })).toContain("SUCCESS");
  }

  test.each([
    { what: "a lock from an hour ago", values: "1x300", fires: true },
    { what: "a younger lock", values: "1x100 1500x200", fires: false },
    { what: "no lock", values: "1x100 0x200", fires: false },
  ])("LockHeldTooLong for $what: $fires", ({ values, fires }) =>
    expectAlert("LockHeldTooLong", fires, { dlock_lock_held_since_timestamp_seconds: values }, "62m"),
  );

  test("a backend that only votes now and then counts as down", () =>
    expectAlert("LockServerDown", true, {
      'dlock_backend_state{dlock_backend="a",dlock_state="faulty"}': "1 1 0 ".repeat(10).trim(),
    }));

  test.each([
    { voting: 1, faulty: 0, locks: 0, fires: false },
    { voting: 2, faulty: 1, locks: 0, fires: false },
    { voting: 2, faulty: 2, locks: 0, fires: true },
    { voting: 1, faulty: 2, locks: 0, fires: true },
    { voting: 1, faulty: 2, locks: 9, fires: false },
  ])("a waiter's alert follows the rule for a lock: %o", ({ voting, faulty, locks, fires }) =>
    expectAlert("LocksUnavailable", fires, {
      dlock_lock_waiters: "1x30",
      dlock_lock_acquired_total: `0+${locks}x30`,
      'dlock_backend_state{dlock_state="voting"}': `${voting}x30`,
      'dlock_backend_state{dlock_state="faulty"}': `${faulty}x30`,
    }),
  );

  test.each(
    Object.entries({
      LockLost: "dlock_lock_lost_total",
      WritesRejected: "dlock_lock_write_rejected_total",
    }).flatMap(([alert, series]) => [
      { alert, series, what: "an increase", values: "0x20 1x5", fires: true },
      { alert, series, what: "a new series that starts at 1", values: "_x20 1x5", fires: true },
      { alert, series, what: "a new series that starts at 0", values: "_x20 0x5", fires: false },
      { alert, series, what: "an old value", values: "1x30", fires: false },
      {
        alert,
        series,
        what: "an old value after failed scrapes",
        values: "1 1 stale _x10 1x20",
        fires: false,
      },
    ]),
  )("$alert for $what: $fires", ({ alert, series, values, fires }) =>
    expectAlert(alert, fires, { [`${series}{error_type="expired"}`]: values }),
  );

  test("Prometheus counts as many locks as this test", async () => {
    for (let i = 0; i < 50; i++) await cycle();
    const query = 'dlock_lock_released_total{dlock_group="invoice"}';
    await waitUntil(
      { what: `${cycles} locks`, timeoutMs: 20_000 },
      async () => (await valueOf(query)) === cycles,
    );
    expect(await valueOf('dlock_lock_acquired_total{dlock_group="invoice"}')).toBe(cycles);
  });

  test.each(queries)("the panel $title shows something: $expr", async ({ expr }) => {
    await waitUntil({ what: "a value", timeoutMs: 20_000 }, async () => {
      await cycle();
      const value = await valueOf(sent(expr));
      return value !== undefined && !Number.isNaN(value);
    });
  });

  test("each alert is silent until its trouble comes", async () => {
    const alerts = async (): Promise<readonly string[]> => {
      const { alerts: found } = (await prometheus.ask("alerts")) as {
        readonly alerts: readonly { readonly labels: { readonly alertname: string } }[];
      };
      return [...new Set(found.map(({ labels }) => labels.alertname))].sort();
    };
    expect(await alerts()).toEqual([]);
    const [lease, guard] = [await locker.acquire("invoice:2"), memoryGuard()];
    guard.check({ key: lease.key, token: lease.token + 1 });
    expect(() => guard.check(lease)).toThrow("is stale");
    for (const backend of backends.slice(1)) backend.kill();
    // Nothing fails yet: it waits.
    const waiting = locker.acquire("invoice:1", { waitMs: 60_000 });
    const expected = ["LockLost", "LockServerDown", "LocksUnavailable", "WritesRejected"];
    await waitUntil({ what: "all alerts", timeoutMs: 30_000, detail: () => page.text() }, async () => {
      const found = await alerts();
      return expected.every((alert) => found.includes(alert));
    });
    for (const backend of backends) backend.revive();
    await (await waiting).release();
    await waitUntil(
      { what: "an end of the outage", timeoutMs: 30_000 },
      async () => !(await alerts()).includes("LocksUnavailable"),
    );
    for (const backend of backends.slice(1)) backend.kill();
    await waitUntil({ what: "an alert for calls that do not wait", timeoutMs: 30_000 }, async () => {
      await expect(locker.tryAcquire("invoice:1")).rejects.toMatchObject({ code: "NO_QUORUM" });
      return (await alerts()).includes("LocksUnavailable");
    });
  });
});
