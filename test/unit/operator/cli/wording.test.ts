/**
 * What each command prints, in one file of `wording/` for each. After a change, run this with `-u`, and read
 * the diff. The commands run in this process, on servers in virtual time. `demo.test.ts` has the demo's file.
 */
import { once } from "node:events";
import { writeSync } from "node:fs";
import { createServer, type AddressInfo } from "node:net";
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { openBackends } from "../../../../src/config/open.js";
import type { ServerChange } from "../../../../src/core/admin/change-plan.js";
import { createLocker } from "../../../../src/core/api/create-locker.js";
import type { Locker } from "../../../../src/core/api/locker.js";
import { BackendError } from "../../../../src/core/errors/errors.js";
import { dispatch } from "../../../../src/operator/cli/dispatch.js";
import { explain } from "../../../../src/operator/cli/explain.js";
import { printError } from "../../../../src/operator/cli/output/terminal.js";
import { faulty, type FaultyBackend } from "../../../../src/testing/index.js";
import { createStage, drain, wipe, type Stage } from "../../core/locker/stage.js";
import type { Scenario } from "./run/scenario.js";
import { play } from "./run/world.js";

vi.mock("node:fs", async (original) => ({ ...(await original()), writeSync: vi.fn() }));
vi.mock("node:os", async (original) => ({ ...(await original()), hostname: () => "host" }));
vi.mock("node:tty", () => ({ isatty: () => false }));
vi.mock("../../../../src/config/open.js", { spy: true });
vi.mock("../../../../src/core/api/create-locker.js", { spy: true });

const SETTINGS = { ttlMs: 10_000, maxValidityMs: 10_000 };

let transcript = "";

beforeEach(() => {
  transcript = "";
  vi.mocked(writeSync).mockImplementation((_, bytes: unknown) => {
    const text = String(bytes);
    transcript += text;
    return Buffer.byteLength(text);
  });
  vi.spyOn(process, "pid", "get").mockReturnValue(4242);
  // The commands never remove their signal handlers.
  vi.spyOn(process, "once").mockReturnThis();
  for (const name of Object.keys(process.env).filter((each) => each.startsWith("QUORUM_LOCK_")))
    vi.stubEnv(name, undefined);
});
afterEach(() => {
  vi.resetAllMocks();
  vi.restoreAllMocks();
  vi.unstubAllEnvs();
});

function expectWording(command: string): Promise<void> {
  return expect(transcript.trimStart()).toMatchFileSnapshot(`wording/${command}.txt`);
}

/** Adds a command to the transcript, with its output and its exit code. */
async function type(situation: string, line: string, unseen = ""): Promise<void> {
  transcript += `\n# ${situation}\n$ quorum-lock ${line}\n`;
  const exitCode = await dispatch(`${line} ${unseen}`.trim().split(" ")).catch((error: unknown) => {
    const failure = explain(error);
    printError(failure.line);
    return failure.exitCode;
  });
  transcript += `[exit ${exitCode}]\n`;
}

interface Deployment {
  readonly stage: Stage;
  /** The command's way to each server. */
  readonly links: readonly FaultyBackend[];
  /** A locker of the application. */
  readonly app: Locker;
  /** `prepare` gets the command's own locker. */
  readonly cli: (situation: string, line: string, prepare?: (locker: Locker) => void) => Promise<void>;
}

/** Three new servers. */
function deploy(): Deployment {
  const stage = createStage({ inProcess: false });
  const { locker: app, process: host } = stage.client(SETTINGS);
  app.on("warning", () => undefined);
  const links = stage.memoryBackends.map((each) => faulty(each, { sleep: stage.time.sleep }));
  vi.spyOn(Date, "now").mockImplementation(host.wallMs);
  vi.spyOn(performance, "now").mockImplementation(stage.time.trueMs);

  async function cli(situation: string, line: string, prepare?: (locker: Locker) => void): Promise<void> {
    const opened = new Promise<void>((resolve) => {
      vi.mocked(createLocker).mockImplementationOnce((options) => {
        const locker = createLocker({ ...options, system: stage.time.process() });
        locker.on("warning", () => undefined);
        prepare?.(locker);
        resolve();
        return locker;
      });
    });
    vi.mocked(openBackends).mockImplementation(async ({ length }) => ({
      backends: length === 0 ? [] : links,
      close: async () => undefined,
    }));
    const unseen = `--backend redis://unused ${line.includes("--max-validity") ? "" : "--max-validity 10s"}`;
    const ended = type(situation, line, unseen);
    // Until then, the command loads its modules in real time.
    await Promise.race([opened, ended]);
    await stage.wait(ended);
    vi.mocked(createLocker).mockReset();
  }
  return { stage, links, app, cli };
}

/** Three servers on which the application holds the lock "report". */
async function deployInUse(): Promise<Deployment> {
  const deployment = deploy();
  const { stage, app } = deployment;
  await stage.wait(app.admin.bootstrap());
  await stage.wait(app.acquire("report", { label: "web-1" }));
  await stage.time.advance(2_000);
  return deployment;
}

/** A client takes the lock, and its release doesn't reach this server. */
async function leaveOn(stage: Stage, server: number, key: string): Promise<void> {
  const { locker, links } = stage.client(SETTINGS);
  locker.on("warning", () => undefined);
  const lease = await stage.wait(locker.acquire(key, { label: "web-3" }));
  links[server]?.kill();
  await stage.wait(lease.release());
}

test("inspect", async () => {
  const { stage, app, links, cli } = await deployInUse();
  await cli("a held lock", "inspect report");
  await cli("a key that was never used", "inspect other");
  await stage.wait(app.withLock("invoice", () => undefined));
  await cli("a released lock", "inspect invoice");
  await stage.wait(app.semaphore("exports", { permits: 3 }).acquire({ label: "web-2" }));
  await cli("a semaphore", "inspect exports");
  await leaveOn(stage, 1, "orphaned");
  await cli("a lock on a minority", "inspect orphaned");
  await leaveOn(stage, 0, "orphaned");
  await cli("two such locks", "inspect orphaned");
  wipe(stage, [1, 2]);
  await cli("two servers have lost their data", "inspect report");
  for (const link of links.slice(1)) link.kill();
  await cli("they are down", "inspect report");
  await expectWording("inspect");
});

test("list", async () => {
  const { stage, app, links, cli } = await deployInUse();
  await stage.wait(app.acquire("order:7", { label: "web-2" }));
  await cli("two locks", "list");
  await cli("more locks than the limit", "list --limit 1");
  for (const link of links.slice(1)) link.kill();
  await cli("two servers are down", "list order:");
  await expectWording("list");
});

test("release", async () => {
  const { stage, app, links, cli } = await deployInUse();
  await cli("without a terminal", "release report --force");
  await cli("another token", "release report --force --yes --token 5");
  await stage.wait(app.semaphore("exports", { permits: 3 }).acquire({ label: "web-2" }));
  await cli("a semaphore", "release exports --force --yes");
  await cli("a free key", "release other --force");
  links[0]?.kill();
  await cli("a server is down", "release report --force --yes");
  await expectWording("release");
});

test("raise-token", async () => {
  const { links, cli } = await deployInUse();
  const inHours = (hours: number): number => (Date.now() + hours * 3_600_000) * 1_000;
  await cli("a token of the past", "raise-token report --at-least 5");
  await cli("one from the far future", `raise-token report --at-least ${inHours(48)}`);
  links[0]?.kill();
  await cli("one ahead of the clock, and a server is down", `raise-token report --at-least ${inHours(1)}`);
  await expectWording("raise-token");
});

test("init", async () => {
  const { stage, links, cli } = deploy();
  await cli("new servers", "init");
  await cli("they are in use", "init");
  wipe(stage, [1, 2]);
  await cli("only one shows earlier use", "init");
  await cli("without a terminal", "init --assume-new");
  await cli("the operator knows that they are new", "init --assume-new --yes");

  wipe(stage);
  links[0]?.kill();
  await cli("new servers, of which one is down", "init");
  await cli("without a terminal", "init --force");
  await cli("without that server", "init --force --yes");
  wipe(stage);
  await cli("and without quarantines", "init --force --yes --restart-guard off");
  await expectWording("init");
});

test("quarantine", async () => {
  const { cli } = await deployInUse();
  await cli("a wrong name", "quarantine b11");
  await cli("without quarantines", "quarantine b1 --restart-guard off");
  await cli("without a terminal", "quarantine b1");
  await cli("a majority remains", "quarantine b1 --yes");
  await cli("none would remain", "quarantine b2");
  await cli("none remains", "quarantine b2 --yes");
  await expectWording("quarantine");
});

test("check", async () => {
  const { stage, links, cli } = await deployInUse();
  await cli("healthy servers", "check");
  wipe(stage, [2]);
  links[1]?.kill();
  await cli("one is down, and one has lost its data", "check");
  await expectWording("check");
});

test("change-servers", async () => {
  const { cli } = await deployInUse();
  const change = "change-servers --max-validity 20s";
  await cli("the same settings", "change-servers");
  await cli("without a terminal", change);

  const longLocks = Array.from({ length: 22 }, (_, i) => ({
    key: `k${i}`,
    label: undefined,
    remainingMs: 9_000,
  }));
  const rare: Partial<ServerChange> = {
    longLocks,
    mayHideLongLocks: true,
    snapshotting: ["b1", "b2"],
    isUpgrade: true,
  };
  await cli("all that a plan can warn of", `${change} --yes`, ({ admin }) => {
    const plan = admin.planServerChange.bind(admin);
    admin.planServerChange = async (options) => ({ ...(await plan(options)), ...rare });
  });

  const error = new BackendError("BACKEND_REFUSED", { backend: "b1", detail: "disk full" });
  await cli("a server can't save the change", `${change} --force --yes`, ({ admin }) => {
    const perform = admin.changeServers.bind(admin);
    admin.changeServers = (options) => {
      options?.onProgress?.({ state: "saving", backend: "b1" });
      options?.onProgress?.({ state: "unsaved", error });
      return perform(options);
    };
  });
  await expectWording("change-servers");
});

test("config", async () => {
  vi.stubEnv("QUORUM_LOCK_TTL", "5s");
  vi.stubEnv("QUORUM_LOCK_WIAT", "1s");
  await type("with QUORUM_LOCK_TTL and a misspelt variable", "config --backend redis://:secret@db-1");
  vi.stubEnv("QUORUM_LOCK_WIAT", undefined);
  await type("without a backend", "config");
  await expectWording("config");
});

test("dashboard", async () => {
  const other = createServer().listen(0, "127.0.0.1");
  onTestFinished(() => void other.close());
  await once(other, "listening");
  const { port } = other.address() as AddressInfo;

  vi.mocked(openBackends).mockResolvedValue({ backends: createStage().memoryBackends, close: drain });
  await type("its port is taken", `dashboard --port ${port}`, "--backend redis://unused");
  transcript = transcript.replaceAll(String(port), "PORT");
  await expectWording("dashboard");
});

test("run", async () => {
  const usual: Scenario = {
    mode: "--key a",
    ttlMs: 3_000,
    killGrace: undefined,
    timeoutMs: undefined,
    rival: undefined,
    command: { runsMs: 6_000, onSignal: "dies", exitCode: 0 },
    child: undefined,
    faults: [],
  };
  // The rival's lock is as old as virtual time, whatever the real date.
  vi.spyOn(Date, "now").mockReturnValue(createStage().time.process().wallMs() + 1_000);
  const midway = { afterMs: 500, isFromLaunch: false };
  const outage = { kind: "crash", servers: "AB", forMs: 180_000 } as const;
  const situations: Readonly<Record<string, Partial<Scenario>>> = {
    "the lock is held": { mode: "--key a --wait 1s", rival: { key: "a", forMs: 30_000 } },
    "no majority is up": { faults: [{ ...outage, afterMs: 0, isFromLaunch: true }] },
    "the majority fails": { faults: [{ ...outage, ...midway }] },
    "an operator releases the lock": { faults: [{ ...midway, kind: "forced release", key: 0 }] },
    "the command takes too long": { timeoutMs: 2_000 },
    "it leaves a process behind": { child: { runsMs: 30_000, onSignal: "dies", is: "in the group" } },
    "quorum-lock is killed": { faults: [{ ...midway, kind: "signal", signal: "SIGKILL", times: 1 }] },
    "quorum-lock is stopped": { faults: [{ ...midway, kind: "stopped holder", forMs: 7_000 }] },
    "Ctrl-Z is pressed": { faults: [{ ...midway, kind: "signal", signal: "SIGTSTP", times: 1 }] },
  };
  for (const [situation, changes] of Object.entries(situations)) {
    const { printed, exitCode } = await play({ ...usual, ...changes });
    transcript += ["", `# ${situation}`, ...printed, `[exit ${exitCode ?? "by SIGKILL"}]`, ""].join("\n");
  }
  await expectWording("run");
});
