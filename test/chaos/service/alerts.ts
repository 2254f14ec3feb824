/** A real Prometheus with the shipped alert rules, in which a minute lasts a few seconds. */
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { onTestFinished } from "vitest";
import { root } from "../../package/installed.js";
import { startPrometheus } from "../../support/servers/start-prometheus.js";
import { waitUntil } from "../../support/servers/wait-until.js";

/** Each method resolves to the sorted names of alerts. */
export interface Alerts {
  /** Those that are firing, or will if nothing changes. */
  active(): Promise<readonly string[]>;
  /** Those that have fired at any time. */
  fired(): Promise<readonly string[]>;
  /** Resolves once every replica has been scraped again, and the rules have seen that. */
  catchUp(): Promise<void>;
}

export async function startAlerts(ports: readonly number[], minuteMs: number): Promise<Alerts> {
  const folder = await mkdtemp(join(tmpdir(), "quorum-lock-alerts-"));
  onTestFinished(() => rm(folder, { recursive: true }));
  const shipped = await readFile(`${root}examples/prometheus-alerts.yaml`, "utf8");
  const rules = join(folder, "alerts.yaml");
  await writeFile(
    rules,
    shipped.replaceAll(/\b(\d+)m\b/g, (_, minutes) => `${minutes * minuteMs}ms`),
  );

  const prometheus = await startPrometheus(ports, rules);
  onTestFinished(() => prometheus.stop());
  const seriesOf = async (query: string) =>
    ((await prometheus.ask("query", { query })) as { result: { metric: { alertname: string } }[] }).result;
  const namesOf = async (query: string): Promise<readonly string[]> =>
    (await seriesOf(`count by (alertname) (${query})`)).map(({ metric }) => metric.alertname).sort();

  return {
    active: () => namesOf("ALERTS"),
    fired: () => namesOf('count_over_time(ALERTS{alertstate="firing"}[1h])'),
    async catchUp() {
      // The rules are evaluated twice a second.
      const scrapedSince = `timestamp(dlock_backend_state) > ${Date.now() / 1_000 + 2}`;
      await waitUntil(
        { what: "a scrape of every replica", timeoutMs: 30_000, intervalMs: 250 },
        async () => (await seriesOf(`count by (instance) (${scrapedSince})`)).length === ports.length,
      );
    },
  };
}
