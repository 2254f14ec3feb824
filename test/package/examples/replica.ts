/** A process that runs examples/sync-service.mjs, until the end of the test. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { onTestFinished } from "vitest";
import { waitUntil } from "../../support/servers/wait-until.js";
import { root } from "../installed.js";

export interface Replica {
  readonly port: number;
  readonly url: string;
  /** The messages that it has logged. */
  readonly log: readonly string[];
  /**
   * Sends a webhook. Resolves to the response's status and outcome, such as "200 synced", or to "no
   * response".
   */
  notify(customer: unknown): Promise<string>;
  signal(name: NodeJS.Signals): void;
  /** Asks as the Deployment's probe does. */
  isReady(): Promise<boolean>;
  /** Sends SIGTERM, and resolves to the exit code. */
  stop(): Promise<unknown>;
}

export const SOURCE: string = readFileSync(`${root}examples/sync-service.mjs`, "utf8");
export const SYNCED = "200 synced";
const PROBE_TIMEOUT_MS = 6_000;

/** Resolves once the replica is ready. */
export async function startReplica(
  port: number,
  env: NodeJS.ProcessEnv,
  source: string = SOURCE,
): Promise<Replica> {
  const child = spawn(process.execPath, ["--input-type=module", "--eval", source], {
    cwd: root,
    env: { ...env, PORT: String(port) },
    stdio: ["ignore", "pipe", "inherit"],
  });
  onTestFinished(() => void child.kill("SIGKILL"));
  const exited = once(child, "close");
  const log: string[] = [];
  createInterface(child.stdout).on("line", (line) => log.push(JSON.parse(line).msg));

  const url = `http://127.0.0.1:${port}`;
  const isReady = (): Promise<boolean> =>
    fetch(`${url}/readyz`, { method: "HEAD", signal: AbortSignal.timeout(PROBE_TIMEOUT_MS) }).then(
      ({ ok }) => ok,
      () => false,
    );
  await waitUntil(
    { what: "a ready replica", timeoutMs: 60_000, intervalMs: 100, detail: () => log.join("\n") },
    isReady,
  );

  return {
    port,
    url,
    log,
    isReady,
    notify: (customer) => post(`${url}/webhooks`, { customer }).catch(() => "no response"),
    signal: (name) => void child.kill(name),
    async stop() {
      child.kill("SIGTERM");
      return (await exited)[0];
    },
  };
}

async function post(url: string, body: unknown): Promise<string> {
  const headers = { "content-type": "application/json" };
  const response = await fetch(url, { method: "POST", headers, body: JSON.stringify(body) });
  const { outcome } = (await response.json()) as { readonly outcome: string };
  return `${response.status} ${outcome}`;
}
