// Three servers for a whole test file, with held and left-over locks.
import { execFileSync } from "node:child_process";
import { afterAll, beforeAll } from "vitest";
import type { ServerName } from "../../../scripts/servers.mjs";
import { startRedises, type RunningRedis } from "../../support/servers/redis-server.js";
import { waitUntil } from "../../support/servers/wait-until.js";
import { MAIN, type RunningCli } from "./running-cli.js";

export interface Deployment {
  readonly servers: readonly RunningRedis[];
  /** `--backend` for each, named a, b and c. */
  readonly backends: readonly string[];
  /** Starts a holder that runs until it is ended; resolves when it holds the lock. */
  hold(cli: (args: readonly string[]) => RunningCli, key: string, ttl?: string): Promise<RunningCli>;
  /** Stores a lock on these servers as a dead process leaves it. */
  leave(key: string, on: readonly number[], owner?: string): Promise<void>;
}

export const OTHER = "0123456789abcdef0123456789abcdef";

/** Starts three servers before the tests of the calling block, and stops them afterwards. */
export function useDeployment(server: ServerName): Deployment {
  const servers: RunningRedis[] = [];
  const backends: string[] = [];
  beforeAll(async () => {
    servers.push(...(await startRedises(3, { server })));
    backends.push(...servers.flatMap(({ url }, i) => ["--backend", `${url}?name=${"abc"[i]}`]));
    execFileSync(process.execPath, [MAIN, "init", ...backends], { timeout: 30_000 });
  });
  afterAll(() => Promise.all(servers.map((each) => each.stop())));
  return {
    servers,
    backends,
    async hold(cli, key, ttl = "20s"): Promise<RunningCli> {
      const job = ["sh", "-c", "echo held; exec sleep 60"];
      const run = cli(["run", ...backends, "--key", key, "--ttl", ttl, "--", ...job]);
      await waitUntil(
        { what: "a holder", timeoutMs: 60_000, detail: run.stderr },
        async () => run.stdout() === "held\n",
      );
      return run;
    },
    async leave(key, on, owner = OTHER): Promise<void> {
      for (const i of on) {
        await servers[i]?.cli("SET", `ql:{:${key}}:l`, `${owner}|1795500000000000`, "PX", 60_000);
      }
    },
  };
}
