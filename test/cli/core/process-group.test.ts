// Finding and signalling the processes of a command.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { expect, test } from "vitest";
import { groupOf, livingGroups, signalAll, signalGroup } from "../../../src/cli/run/process-group.ts";
import { waitUntil } from "../../tools/servers/wait-until.ts";

/** Without /proc, as on macOS, only the command's own group can be found, and a reused pid goes unnoticed. */
const testWithProc = test.runIf(existsSync("/proc/self/stat"));

/** `sleep` in a new session, and another one in a second group of that session. */
function startFamily(): { readonly pid: number; readonly ended: Promise<string | null> } {
  const child = spawn("bash", ["-c", "set -m; sleep 60 & exec sleep 60"], {
    detached: true,
    stdio: "ignore",
  });
  const ended = new Promise<string | null>((resolve) =>
    child.once("exit", (_code, signal) => resolve(signal)),
  );
  return { pid: child.pid ?? 0, ended };
}

test("finds and signals the command's own group on any POSIX system", async () => {
  const child = spawn("sleep", ["60"], { detached: true, stdio: "ignore" });
  await once(child, "spawn");
  const group = groupOf(child.pid ?? 0);
  expect(livingGroups(group)).toEqual([child.pid]);

  signalAll(group, "SIGTERM");
  expect(await once(child, "exit")).toEqual([null, "SIGTERM"]);
  expect(livingGroups(group)).toEqual([]);
});

testWithProc("finds all groups of a session, and signals one or all of them", async () => {
  const { pid, ended } = startFamily();
  const group = groupOf(pid);
  try {
    await waitUntil({ what: "two groups", timeoutMs: 5_000 }, async () => livingGroups(group).length === 2);
    signalGroup(group, "SIGTERM");
    expect(await ended).toBe("SIGTERM");
    // The leader is gone, the other group is not.
    expect(livingGroups(group).length).toBe(1);
    expect(livingGroups(group)).not.toContain(pid);
  } finally {
    signalAll(group, "SIGKILL");
  }
  await waitUntil({ what: "all gone", timeoutMs: 5_000 }, async () => livingGroups(group).length === 0);
});

testWithProc("finds and signals nothing once the pid belongs to another process", async () => {
  const { pid, ended } = startFamily();
  const group = groupOf(pid);
  const stale = { ...group, startedAt: "1" };
  try {
    expect(livingGroups(stale)).toEqual([]);
    signalAll(stale, "SIGKILL");
    signalGroup(stale, "SIGKILL");
    await waitUntil({ what: "two groups", timeoutMs: 5_000 }, async () => livingGroups(group).length === 2);
  } finally {
    signalAll(group, "SIGTERM");
  }
  expect(await ended).toBe("SIGTERM");
});
