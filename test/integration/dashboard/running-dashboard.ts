// Starts `quorum-lock dashboard`, and hosts whose locks it can show.
import { onTestFinished } from "vitest";
import { openLocker } from "../../../src/config/index.js";
import type { Locker } from "../../../src/index.js";
import { waitUntil } from "../../support/servers/wait-until.js";
import type { RunningCli } from "../cli/running-cli.js";

export interface RunningDashboard extends RunningCli {
  /** With the token. */
  readonly url: URL;
}

export async function startDashboard(
  cli: (args: readonly string[]) => RunningCli,
  args: readonly string[],
): Promise<RunningDashboard> {
  const running = cli(["dashboard", ...(args.includes("--port") ? [] : ["--port", "0"]), ...args]);
  await waitUntil({ what: "the URL", timeoutMs: 30_000, detail: running.stderr }, async () =>
    running.stdout().endsWith("\n"),
  );
  return { ...running, url: new URL(running.stdout()) };
}

/** It is closed after the test. */
export async function startHost(backends: readonly string[], label: string): Promise<Locker> {
  const host = await openLocker({ backends, label });
  onTestFinished(async () => void (await host.close()));
  return host;
}
