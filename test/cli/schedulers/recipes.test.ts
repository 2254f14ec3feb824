/** The samples of `docs/scheduled-jobs.md`, on three hosts that run them every second. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { block, createHosts, ROOT, type Hosts } from "./hosts.js";

const HOSTS = 3;
const RUNS = 3;

let hosts: Hosts;
beforeEach(async () => {
  hosts = await createHosts();
});
afterEach(() => hosts.remove());

const README = readFileSync(join(ROOT, "README.md"), "utf8");

test.each([
  ["the page", block("Scheduled jobs"), "0 3 * * *"],
  ["the README", block("Run a scheduled job once", README), "* * * * *"],
])("%s: each scheduled time has one report", async (_, code, cron) => {
  const program = `${code.replace(cron, "* * * * * *")}\nconsole.log("ready");`;
  const lines: string[] = [];
  let ready = 0;
  let runsBefore = 0;
  for (let host = 1; host <= HOSTS; host++) {
    hosts.start(program).on("line", (line) => {
      if (line !== "ready") lines.push(line);
      else if (++ready === HOSTS) runsBefore = lines.length;
    });
  }
  await vi.waitFor(() => expect([ready, lines.length - runsBefore >= RUNS]).toEqual([HOSTS, true]), 25_000);
  const times = lines.map((line) => /^report for (\S+Z)/.exec(line)?.[1]);
  expect(times).not.toContain(undefined);
  expect(new Set(times).size).toBe(times.length);
});
