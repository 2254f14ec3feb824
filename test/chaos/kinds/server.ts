/** Shared by the kinds whose servers come from test/support/servers and keep their own clock. */
import type { ServerName } from "../../../scripts/servers.mjs";
import type { ChaosServer } from "../kind.js";

/** Started, and restarted in the words of this folder. */
export async function started(name: ServerName): Promise<ChaosServer> {
  const { startServer } = await import("../../support/servers/start-server.js");
  const server = await startServer(name);
  return {
    port: server.port,
    version: server.version,
    freeze: () => server.freeze(),
    thaw: () => server.thaw(),
    kill: () => server.kill(),
    restart: ({ empty }) => server.restart(empty ? "lost" : "kept"),
    stop: () => server.stop(),
  };
}
