// A memcached that rather refuses than evicts, unless it gets arguments.
import { listenAddressOf, startKind, type RunningServer } from "./running-server.js";
import { probeTimeoutMs, type StartOptions } from "./start-options.js";
import { textCall } from "./text-call.js";

export type MemcachedName = "memcached-1.6.18" | "memcached-1.6.38";

export async function startMemcached(
  server: MemcachedName,
  options: StartOptions = {},
): Promise<RunningServer> {
  const { running } = await startKind({
    server,
    port: options.port,
    keepsData: false,
    portTaken: /Address already in use/,
    url: ({ port }) => `memcached://127.0.0.1:${port}`,
    args: (seat) => [
      `--listen=${listenAddressOf(seat)}`,
      `--port=${seat.port}`,
      "--udp-port=0",
      "--memory-limit=64",
      // It only runs as root when asked to explicitly.
      ...(process.getuid?.() === 0 ? ["--user=root"] : []),
      // An item that was confirmed is not given up for another; no later argument could take that back.
      ...(options.args ?? ["--disable-evictions"]),
    ],
    env: () => options.env ?? {},
    wipe: async () => undefined,
    answers: async ({ port }, body) => {
      const stats = await textCall({ port, timeoutMs: probeTimeoutMs, end: "END\r\n" }, "stats\r\n");
      // A container only starts if it has got its port.
      return body.pid === undefined || stats.includes(`STAT pid ${body.pid}\r\n`);
    },
  });
  return running;
}
