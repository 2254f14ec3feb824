// Finding and signalling the processes of a command.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { afterEach, describe, expect, test, vi } from "vitest";
import {
  groupOf,
  livingGroups,
  signalAll,
  signalGroup,
} from "../../../src/operator/cli/run/process-group.js";
import { Supervisor, type Supervised } from "../../../src/operator/cli/run/supervise.js";
import { waitUntil } from "../../support/servers/wait-until.js";

vi.mock("node:fs", { spy: true });
afterEach(() => void vi.resetAllMocks().restoreAllMocks());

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

const failWith = (code?: string) => (): never => {
  throw Object.assign(new Error("a test says so"), { code });
};

test.each(["as it is", "missing", "unreadable"])(
  "finds and signals the command's own group if /proc is %s",
  async (proc) => {
    if (proc === "missing") vi.mocked(existsSync).mockReturnValueOnce(false);
    vi.resetModules();
    const fresh = await import("../../../src/operator/cli/run/process-group.js");
    if (proc !== "as it is")
      vi.mocked(readFileSync).mockImplementation(failWith(proc === "missing" ? "ENOENT" : undefined));

    const child = spawn("sleep", ["60"], { detached: true, stdio: "ignore" });
    await once(child, "spawn");
    const group = fresh.groupOf(child.pid ?? 0);
    expect(fresh.livingGroups(group)).toEqual([child.pid]);

    fresh.signalAll(group, "SIGTERM");
    expect(await once(child, "exit")).toEqual([null, "SIGTERM"]);
    expect(fresh.livingGroups(group)).toEqual([]);
  },
);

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

/** Higher than any real one. */
const UNUSED_PID = 2 ** 30;

test("another user's group counts as alive even if /proc hides it", () => {
  vi.spyOn(process, "kill").mockImplementation(failWith("EPERM"));
  expect(livingGroups(groupOf(UNUSED_PID))).toEqual([UNUSED_PID]);
});

describe.runIf(existsSync("/proc/self/stat"))("while processes come and go during a search", () => {
  const GROUP = { id: UNUSED_PID, startedAt: undefined };
  type Fate = "ours" | "our zombie" | "another's" | "gone";

  /** Each listing of /proc shows one new process, until `fateOf` has none. */
  function searchAmong(fateOf: (pid: number) => Fate | undefined): readonly number[] {
    let listings = 0;
    const list = (): string[] => (fateOf(listings) === undefined ? [] : [String(listings++)]);
    vi.mocked(readdirSync).mockImplementation(list as never);
    vi.mocked(readFileSync).mockImplementation((path) => {
      const fate = fateOf(Number(String(path).split("/")[2]));
      if (fate === "gone") return failWith("ENOENT")();
      const session = fate === "another's" ? 1 : UNUSED_PID;
      return `1 (sh) ${fate === "our zombie" ? "Z" : "S"} 1 ${session} ${session} ${"0 ".repeat(13)}1 0 1`;
    });
    return livingGroups(GROUP);
  }

  test.each<readonly Fate[]>([
    ["gone", "ours"],
    ["our zombie", "ours"],
    ["another's", "gone", "our zombie", "ours"],
  ])("finds what a launcher has started: %s, %s", (...fates) => {
    expect(searchAmong((pid) => fates[pid])).toEqual([UNUSED_PID]);
  });

  test("a command that keeps starting processes counts as alive", () => {
    expect(searchAmong(() => "our zombie")).toEqual([UNUSED_PID]);
  });

  test.each<Fate>(["another's", "gone"])("processes that are always %s keep nobody waiting", (fate) => {
    expect(searchAmong(() => fate)).toEqual([]);
  });

  test("nor does a zombie that is never reaped", () => {
    expect(searchAmong((pid) => (pid === 0 ? "our zombie" : "another's"))).toEqual([]);
  });
});

test("the supervisor sends nothing to the ids of a command that has exited, since they may be reused", async () => {
  // At first, another process of its group is still there.
  const kill = vi.spyOn(process, "kill").mockImplementation(failWith("EPERM"));
  const command = { pid: UNUSED_PID, ended: Promise.resolve(0), signal: vi.fn() };
  const supervisor = new Supervisor({
    command,
    locker: { on: () => vi.fn() },
    lease: { keys: ["k"], remainingMs: 600_000 },
    watchdog: { reportTo: vi.fn(), order: vi.fn() },
    times: { graceMs: 1_000, marginMs: 0 },
  } as unknown as Supervised);
  await command.ended;
  supervisor.signal("SIGUSR1");
  expect(command.signal).not.toHaveBeenCalled();

  kill.mockImplementation(failWith("ESRCH"));
  await supervisor.outcome;
  kill.mockClear();
  supervisor.signal("SIGHUP");
  expect(kill).not.toHaveBeenCalled();
});
