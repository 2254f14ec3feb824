/** A process that runs examples/payment-service.mjs as it stands, until the end of the test. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { onTestFinished } from "vitest";
import { waitUntil } from "../../tools/servers/wait-until.js";
import { root } from "../package/installed.js";

export interface Replica {
  readonly port: number;
  readonly url: string;
  /** The messages that it has logged. */
  readonly log: readonly string[];
  /** Resolves to the response's status and outcome, such as "201 paid", or to "no response". */
  transfer(id: string, body: unknown): Promise<string>;
  /** Asks as the Deployment's probe does. */
  isReady(): Promise<boolean>;
  /** Sends SIGTERM, and resolves to the exit code. */
  stop(): Promise<unknown>;
}

const PROBE_TIMEOUT_MS = 6_000;

/** Resolves once the replica is ready. */
export async function startReplica(port: number, env: NodeJS.ProcessEnv): Promise<Replica> {
  const child = spawn(process.execPath, [`${root}examples/payment-service.mjs`], {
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
    transfer: (id, body) => put(`${url}/transfers/${id}`, body).catch(() => "no response"),
    async stop() {
      child.kill("SIGTERM");
      return (await exited)[0];
    },
  };
}

async function put(url: string, body: unknown): Promise<string> {
  const headers = { "content-type": "application/json" };
  const response = await fetch(url, { method: "PUT", headers, body: JSON.stringify(body) });
  const { outcome } = (await response.json()) as { readonly outcome: string };
  return `${response.status} ${outcome}`;
}
