/** The samples of `docs/jobs/scheduled-jobs.md`, on three hosts that run them every second. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { block, createHosts, type Hosts } from "./hosts.js";

const HOSTS = 3;
const RUNS = 3;

let hosts: Hosts;
beforeEach(async () => {
  hosts = await createHosts();
});
afterEach(() => hosts.remove());

test("each scheduled time has one report", async () => {
  const program = `${block("Scheduled jobs").replace("0 3 * * *", "* * * * * *")}\nconsole.log("ready");`;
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
