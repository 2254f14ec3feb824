// HAProxy in front of PostgreSQL servers, or of a web application.
import { readFileSync, writeFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { certificate } from "./certificates.js";
import { startKind, type RunningServer, type Seat } from "./running-server.js";
import { probeTimeoutMs } from "./start-options.js";

export interface Target {
  readonly name: string;
  readonly port: number;
  /** Answers HTTP requests with 200 while the target is the primary. */
  readonly apiPort: number;
}

export interface RunningHaproxy extends RunningServer {
  /**
   * The names of the targets that get connections. After a start, that is all of them until their first
   * checks.
   */
  targetsInUse(): Promise<readonly string[]>;
}

/** Finds the primary by health checks, with the settings of Patroni's sample configuration. */
export async function startHaproxy(targets: readonly Target[]): Promise<RunningHaproxy> {
  const started = await start(
    ({ port }) => `postgres://postgres@127.0.0.1:${port}/postgres`,
    ({ port }) => [
      `bind 127.0.0.1:${port}`,
      "option httpchk",
      "http-check expect status 200",
      "default-server inter 3s fall 3 rise 2 on-marked-down shutdown-sessions",
      ...targets.map((each) => `server ${each.name} 127.0.0.1:${each.port} check port ${each.apiPort}`),
    ],
  );

  return Object.assign(started.running, {
    async targetsInUse() {
      const csv = await statisticsOf(started.seat);
      return targets.map(({ name }) => name).filter((name) => new RegExp(`,${name},.*,UP`).test(csv));
    },
  });
}

/** Terminates TLS. */
export async function startReverseProxy(options: {
  readonly port: number;
  readonly rules: readonly string[];
}): Promise<RunningServer> {
  const { running } = await start(
    ({ port }) => `https://locks.internal:${port}`,
    ({ port, dir }) => [
      "mode http",
      `bind 127.0.0.1:${port} ssl crt ${bundleCertificate(dir)} alpn h2,http/1.1`,
      ...options.rules,
      `server app 127.0.0.1:${options.port}`,
    ],
  );
  return running;
}

/** HAProxy expects the certificate and its key in one file. Returns its path. */
function bundleCertificate(dir: string): string {
  const file = join(dir, "bundle.pem");
  writeFileSync(
    file,
    Buffer.concat(["server.pem", "server.key"].map((name) => readFileSync(certificate(name)))),
  );
  return file;
}

function start(
  url: (seat: Seat) => string,
  listenerOf: (seat: Seat) => readonly string[],
): ReturnType<typeof startKind> {
  const fileOf = ({ dir }: Seat): string => join(dir, "haproxy.cfg");
  return startKind({
    server: "haproxy",
    furtherPorts: 1,
    keepsData: true,
    portTaken: /cannot bind socket/,
    url,
    args: (seat) => ["-db", "-f", fileOf(seat)],
    env: () => ({}),
    wipe: (seat) => writeFile(fileOf(seat), configOf(seat, listenerOf(seat))),
    answers: async (seat) => (await statisticsOf(seat)).includes(seat.token),
  });
}

function configOf({ furtherPorts: [statisticsPort], token }: Seat, listener: readonly string[]): string {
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
  ${listener.join("\n  ")}
`;
}

async function statisticsOf({ furtherPorts: [port] }: Seat): Promise<string> {
  const response = await fetch(`http://127.0.0.1:${port}/;csv`, {
    signal: AbortSignal.timeout(probeTimeoutMs),
  });
  return response.text();
}
