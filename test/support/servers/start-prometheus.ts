// A Prometheus that reads its pages every half second, and evaluates rules as often.
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { startKind, type RunningServer, type Seat } from "./running-server.js";
import { probeTimeoutMs } from "./start-options.js";

export interface RunningPrometheus extends RunningServer {
  /** Asks its HTTP API. Rejects with what it says about a wrong query. */
  ask(path: string, parameters?: Readonly<Record<string, string>>): Promise<unknown>;
}

/** `rules`: the path of a file. */
export async function startPrometheus(
  pagePorts: readonly number[],
  rules: string,
): Promise<RunningPrometheus> {
  const conf = (seat: Seat): string => join(seat.dir, "prometheus.json");
  const { running } = await startKind({
    server: "prometheus",
    keepsData: true,
    portTaken: /address already in use/,
    url: ({ port }) => `http://127.0.0.1:${port}`,
    args: (seat) => [
      `--config.file=${conf(seat)}`,
      `--storage.tsdb.path=${join(seat.dir, "data")}`,
      `--web.listen-address=127.0.0.1:${seat.port}`,
    ],
    env: () => ({}),
    // JSON is YAML too.
    wipe: (seat) =>
      writeFile(
        conf(seat),
        JSON.stringify({
          global: { scrape_interval: "500ms", scrape_timeout: "500ms", evaluation_interval: "500ms" },
          rule_files: [rules],
          scrape_configs: [
            {
              job_name: seat.token,
              static_configs: [{ targets: pagePorts.map((port) => `127.0.0.1:${port}`) }],
            },
          ],
        }),
      ),
    async answers({ port, token }) {
      const signal = AbortSignal.timeout(probeTimeoutMs);
      const answer = await fetch(`http://127.0.0.1:${port}/api/v1/targets`, { signal });
      const text = await answer.text();
      return text.includes(token) && text.includes('"health":"up"');
    },
  });
  return {
    ...running,
    async ask(path, parameters = {}) {
      const answer = await fetch(
        `${running.url}/api/v1/${path}?${new URLSearchParams(parameters).toString()}`,
      );
      const { data, error } = (await answer.json()) as { data?: unknown; error?: string };
      if (error !== undefined) throw new Error(`${error}: ${JSON.stringify(parameters)}`);
      return data;
    },
  };
}
