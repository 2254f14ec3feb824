/**
 * The recipes of `docs/jobs/scheduled-jobs.md` at their scheduled times, on the nights when daylight saving
 * time changes.
 */
import { execFile } from "node:child_process";
import { mkdir, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterEach, beforeEach, expect, test } from "vitest";
import { parse } from "yaml";
import { block, createHosts, ROOT, type Hosts } from "../schedulers/hosts.js";

const CLOCK = join(ROOT, "test/cli/schedulers/clock.mjs");

/** Scheduled times that follow each other, in nights in which the clocks change. */
const NIGHTS = [
  {
    name: "at three, when daylight saving time begins",
    zone: "Europe/London",
    times: ["2026-03-28T03:00:00.000Z", "2026-03-29T02:00:00.000Z"],
  },
  {
    name: "at three, when daylight saving time ends",
    zone: "Europe/Berlin",
    times: ["2026-10-24T01:00:00.000Z", "2026-10-25T02:00:00.000Z"],
  },
];

let hosts: Hosts;
beforeEach(async () => {
  hosts = await createHosts();
});
afterEach(() => hosts.remove());

/** The command that each scheduler starts, after expanding its own escapes. */
const COMMANDS = {
  crontab() {
    const [, line = ""] = /^0 3 \* \* \* (.*)$/m.exec(block("crontab")) ?? [];
    // A percent sign without a backslash ends the command.
    const [command = ""] = line.split(/(?<!\\)%/);
    return ["sh", "-c", command.replaceAll("\\%", "%")];
  },
  systemd() {
    const [, line = ""] = /^ExecStart=((?:.*\\\n)*.*)$/m.exec(block("systemd timers")) ?? [];
    const command = line.replaceAll("\\\n", " ").replaceAll("$$", "$");
    return ["sh", "-c", command.replaceAll(/%(.)/g, (_, sign) => (sign === "%" ? "%" : ""))];
  },
  Kubernetes() {
    const { command, args } = containerOfKubernetes();
    return [...command, ...args];
  },
};

interface Container {
  readonly command: readonly string[];
  readonly args: readonly string[];
  readonly env: readonly { name: string; valueFrom?: { fieldRef: { fieldPath: string } } }[];
}

function containerOfKubernetes(): Container {
  return parse(block("Kubernetes")).spec.jobTemplate.spec.template.spec.containers[0] as Container;
}

/** Kubernetes names a Job after its scheduled minute, and labels the pod with that name. */
function jobNameAt(time: string): NodeJS.ProcessEnv {
  const path = "metadata.labels['batch.kubernetes.io/job-name']";
  const { name = "" } =
    containerOfKubernetes().env.find(({ valueFrom }) => valueFrom?.fieldRef.fieldPath === path) ?? {};
  return { [name]: `nightly-report-${Date.parse(time) / 60_000}` };
}

/** A directory with the commands that the recipes use. `date` prints the simulated host's time. */
async function installCommands(folder: string): Promise<string> {
  const bin = join(folder, "node_modules/.bin");
  await mkdir(bin, { recursive: true });
  const scripts = {
    date: `exec /bin/date --date "$CLOCK" "$@"`,
    "quorum-lock": `exec "${process.execPath}" --import "${CLOCK}" "${ROOT}dist/bin/main.js" "$@"`,
    "report.sh": `echo "$QUORUM_LOCK_KEY" >> "${folder}/reports"`,
  };
  for (const [name, script] of Object.entries(scripts)) {
    await writeFile(join(bin, name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  }
  return bin;
}

const STARTED = Object.keys(COMMANDS).flatMap((recipe) => NIGHTS.map((plan) => ({ recipe, ...plan })));

test.each(STARTED)("$recipe: one of two hosts runs $name", async ({ recipe, zone, times }) => {
  const bin = await installCommands(hosts.folder);
  const [file = "", ...args] = COMMANDS[recipe as keyof typeof COMMANDS]();
  const here = args.map((arg) => arg.replace("/opt", bin));
  const reports: string[] = [];
  for (const time of times) {
    const env = { ...hosts.env, PATH: `${bin}:${process.env["PATH"]}`, TZ: zone, ...jobNameAt(time) };
    const late = new Date(Date.parse(time) + 1_200_000).toISOString();
    const ended = [time, late].map((clock) =>
      promisify(execFile)(file, here, { cwd: hosts.folder, env: { ...env, CLOCK: clock }, timeout: 25_000 }),
    );
    await Promise.all(ended);
    reports.push("nightly-report\n");
    expect(await readFile(join(hosts.folder, "reports"), "utf8"), time).toBe(reports.join(""));
  }
});
