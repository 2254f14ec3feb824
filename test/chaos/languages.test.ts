/**
 * Python, Go and Node share one key through two sidecars and without one, while all of them and their servers are
 * killed, frozen and restarted. A holder writes a moment down only if its own client lets it work then.
 */
import { execFileSync, spawn, type ChildProcess } from "node:child_process";
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { initServers } from "../tools/init-servers.js";
import { freePort } from "../tools/servers/free-port.js";
import { hasPrograms } from "../tools/servers/has-programs.js";
import { startRedises, type RunningRedis } from "../tools/servers/redis-server.js";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));
const HERE = join(ROOT, "test/chaos/languages");
const HOLDS = 2_000;
const WITHIN_MS = 1_000_000;

type Language = "python" | "go" | "node";
type Fault = (all: Running) => Promise<void>;

interface Running {
  readonly servers: readonly RunningRedis[];
  readonly sidecars: readonly Restartable[];
  readonly holders: readonly Restartable[];
}

/** A process that restarts after being killed. */
class Restartable {
  readonly #start: () => ChildProcess;
  #process: ChildProcess;

  constructor(start: () => ChildProcess) {
    this.#start = start;
    this.#process = start();
  }

  signal(signal: NodeJS.Signals): void {
    this.#process.kill(signal);
  }

  async restart(): Promise<void> {
    await this.stop();
    this.#process = this.#start();
  }

  async stop(): Promise<void> {
    const { exitCode, signalCode } = this.#process;
    if (exitCode !== null || signalCode !== null) return;
    const ended = new Promise((resolve) => this.#process.once("exit", resolve));
    this.#process.kill("SIGKILL");
    await ended;
  }
}

const between = (min: number, max: number): number => min + Math.random() * (max - min);
const anyOf = <T>(all: readonly T[]): T => all[Math.floor(Math.random() * all.length)] as T;

async function freeze(frozen: readonly Restartable[], forMs: number): Promise<void> {
  for (const each of frozen) each.signal("SIGSTOP");
  await sleep(forMs);
  for (const each of frozen) each.signal("SIGCONT");
}

const FAULTS: readonly Fault[] = [
  ({ sidecars }) => freeze([anyOf(sidecars)], between(200, 4_000)),
  ({ holders }) => freeze([anyOf(holders)], between(200, 4_000)),
  // The holder may wake first, and then finds old lines.
  ({ holders, sidecars }) => freeze([anyOf(holders), ...sidecars.slice(0, 1)], between(2_000, 4_000)),
  ({ sidecars }) => anyOf(sidecars).restart(),
  ({ holders }) => anyOf(holders).restart(),
  ({ holders }) => anyOf(holders).restart(),
  async ({ servers }) => {
    const server = anyOf(servers);
    await server.freeze();
    await sleep(between(200, 3_000));
    await server.thaw();
  },
  ({ servers }) => anyOf(servers).restart("kept"),
];

interface Trial {
  readonly holders: readonly Language[];
  /** "naive": clients that never check the time. */
  readonly mode: "right" | "naive";
  readonly faults: readonly Fault[];
  readonly isDone: (verdict: Verdict) => boolean;
}

async function share({ holders, mode, faults, isDone }: Trial): Promise<Verdict> {
  const folder = mkdtempSync(join(tmpdir(), "quorum-lock-languages-"));
  const moments = join(folder, "moments");
  const goHolder = holders.includes("go") ? buildGo(folder) : "";
  const servers = await startRedises(3, { appendOnly: "always" });
  await initServers(servers, { maxValidityMs: 3_000, clockSkewMs: 100 });
  const ports = [await freePort(), await freePort()];
  const env = {
    ...process.env,
    QUORUM_LOCK_BACKENDS: servers.map(({ url }) => url).join(","),
    QUORUM_LOCK_MAX_VALIDITY: "3s",
    QUORUM_LOCK_CLOCK_SKEW: "100ms",
    PYTHONPATH: join(ROOT, "examples"),
  };
  const log = openSync(join(folder, "log"), "a");
  const start = (command: string, ...args: readonly string[]): Restartable =>
    new Restartable(() => spawn(command, args, { env, cwd: ROOT, stdio: ["ignore", log, log] }));
  const node = (...args: readonly string[]): Restartable => start(process.execPath, ...args);
  const all: Running = {
    servers,
    sidecars: ports.map((port) => node(join(ROOT, "dist/bin/main.js"), "serve", "--listen", `${port}`)),
    holders: holders.map((language) => {
      if (language === "node") return node(join(HERE, "holder.mjs"), moments);
      if (language === "go") return start(goHolder, moments, ports.join());
      return start("python3", join(HERE, "holder.py"), moments, ports.join(), mode);
    }),
  };
  try {
    const until = performance.now() + WITHIN_MS;
    for (;;) {
      await sleep(between(300, 1_500));
      const verdict = judge(existsSync(moments) ? readFileSync(moments, "utf8") : "");
      if (isDone(verdict)) return verdict;
      if (performance.now() > until) {
        throw new Error(
          `only ${verdict.holds} holds: ${readFileSync(join(folder, "log"), "utf8").slice(-2_000)}`,
        );
      }
      await anyOf(faults)(all);
    }
  } finally {
    await Promise.all([...all.holders, ...all.sidecars].map((each) => each.stop()));
    await Promise.all(servers.map((server) => server.stop()));
    rmSync(folder, { recursive: true });
  }
}

function buildGo(folder: string): string {
  const module = join(folder, "holder");
  const program = join(folder, "go-holder");
  mkdirSync(join(module, "quorumlock"), { recursive: true });
  writeFileSync(join(module, "go.mod"), "module example.com/holder\n\ngo 1.21\n");
  copyFileSync(join(HERE, "holder.go"), join(module, "main.go"));
  copyFileSync(join(ROOT, "examples/quorumlock.go"), join(module, "quorumlock/quorumlock.go"));
  execFileSync("go", ["build", "-o", program, "."], { cwd: module });
  return program;
}

interface Verdict {
  readonly holds: number;
  readonly languages: readonly string[];
  readonly overlaps: readonly string[];
  readonly lowTokens: readonly string[];
}

/** Two holders whose moments mix have overlapped. */
function judge(moments: string): Verdict {
  const holds = new Map<string, { readonly first: number; last: number; readonly token: bigint }>();
  for (const line of moments.split("\n").slice(0, -1)) {
    const [at = "", token = "", who = ""] = line.split(" ");
    const hold = holds.get(who);
    if (hold === undefined) holds.set(who, { first: Number(at), last: Number(at), token: BigInt(token) });
    else hold.last = Number(at);
  }
  const overlaps: string[] = [];
  const lowTokens: string[] = [];
  let before = { who: "", last: 0, token: 0n };
  for (const [who, { first, last, token }] of [...holds].sort(([, a], [, b]) => a.first - b.first)) {
    if (first <= before.last)
      overlaps.push(`${who} began ${before.last - first} µs before the end of ${before.who}`);
    if (token <= before.token) lowTokens.push(`${who} has ${token} after ${before.token} of ${before.who}`);
    before = { who, last: Math.max(last, before.last), token };
  }
  const languages = [...new Set([...holds.keys()].map((who) => who.replace(/\d.*/, "")))].sort();
  return { holds: holds.size, languages, overlaps, lowTokens };
}

test.runIf(hasPrograms("python3", "go"))(`Python, Go and Node never overlap in ${HOLDS} holds`, async () => {
  const verdict = await share({
    holders: ["python", "python", "go", "go", "node"],
    mode: "right",
    faults: FAULTS,
    isDone: ({ holds, overlaps, lowTokens }) => holds >= HOLDS || overlaps.length + lowTokens.length > 0,
  });
  expect(verdict).toMatchObject({ languages: ["go", "node", "python"], overlaps: [], lowTokens: [] });
});

test.runIf(hasPrograms("python3"))("a client that never checks the time is caught", async () => {
  const verdict = await share({
    holders: ["python", "python", "python"],
    mode: "naive",
    faults: [({ sidecars }) => freeze([anyOf(sidecars)], between(3_000, 5_000))],
    isDone: ({ overlaps }) => overlaps.length > 0,
  });
  expect(verdict.overlaps).not.toEqual([]);
});
