// An HAProxy that finds a primary by health checks, with the settings of Patroni's sample configuration.
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { startKind, type RunningServer, type Seat } from "./running-server.ts";
import { probeTimeoutMs } from "./start-options.ts";

export interface Target {
  readonly name: string;
  readonly port: number;
  /** Answers HTTP requests with 200 while the target is the primary. */
  readonly apiPort: number;
}

export interface RunningHaproxy extends RunningServer {
  /** The names of the targets that get connections. After a start, that is all of them until their first checks. */
  targetsInUse(): Promise<readonly string[]>;
}

export async function startHaproxy(targets: readonly Target[]): Promise<RunningHaproxy> {
  const fileOf = ({ dir }: Seat): string => join(dir, "haproxy.cfg");
  const started = await startKind({
    server: "haproxy",
    furtherPorts: 1,
    keepsData: true,
    portTaken: /cannot bind socket/,
    url: ({ port }) => `postgres://postgres@127.0.0.1:${port}/postgres`,
    args: (seat) => ["-db", "-f", fileOf(seat)],
    env: () => ({}),
    wipe: (seat) => writeFile(fileOf(seat), configOf(seat, targets)),
    answers: async (seat) => (await statisticsOf(seat)).includes(seat.token),
  });

  return Object.assign(started.running, {
    async targetsInUse() {
      const csv = await statisticsOf(started.seat);
      return targets.map(({ name }) => name).filter((name) => new RegExp(`,${name},.*,UP`).test(csv));
    },
  });
}

function configOf({ port, furtherPorts: [statisticsPort], token }: Seat, targets: readonly Target[]): string {
  return `global
  maxconn 100
  nbthread 1
  noreuseport
defaults
  mode tcp
  retries 2
  timeout client 30m
  timeout connect 4s
  timeout server 30m
  timeout check 5s
listen statistics
  mode http
  bind 127.0.0.1:${statisticsPort}
  stats uri /
listen ${token}
  bind 127.0.0.1:${port}
  option httpchk
  http-check expect status 200
  default-server inter 3s fall 3 rise 2 on-marked-down shutdown-sessions
${targets.map((each) => `  server ${each.name} 127.0.0.1:${each.port} check port ${each.apiPort}`).join("\n")}
`;
}

async function statisticsOf({ furtherPorts: [port] }: Seat): Promise<string> {
  const response = await fetch(`http://127.0.0.1:${port}/;csv`, {
    signal: AbortSignal.timeout(probeTimeoutMs),
  });
  return response.text();
}
