/**
 * Under load, the membership goes from one server to three, to five and back to three, by the command. After
 * each change, the clients get the new membership one by one. With three or more servers, some are killed and
 * restart empty, and clients are stopped or killed.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { appendFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { seededRandom } from "../../src/testing/random.js";
import { respCall } from "../support/servers/redis-server.js";
import type { Phase } from "./phases.js";
import { messageOf } from "../../src/core/errors/errors.js";
import { MOVING, type Stage, type StagePlan } from "./stage.js";

type Counts = Record<string, number>;
type Between = (min: number, max: number) => number;

interface How {
  readonly plan: StagePlan;
  readonly stopped: AbortSignal;
}

const APART_MS = { min: 1_000, max: 8_000 };
const MAX_DOWN_MS = 800;
const MAX_COMMAND_MS = 180_000;
/** A command is ended after up to this time, and another one goes on. */
const MAX_CUT_OFF_MS = 1_500;
/** Two quarantines or more, so that every membership grants locks. */
const SETTLE_MS = 10_000;

export async function moveServers(
  stage: Stage,
  _: Phase,
  { plan: { seed, folder }, stopped }: How,
): Promise<Readonly<Counts>> {
  const random = seededRandom(seed);
  const between: Between = (min, max) => min + random() * (max - min);
  const counts: Counts = {};
  const record = (what: string): void =>
    appendFileSync(`${folder}/events.log`, `${Number(process.hrtime.bigint()) / 1e6} ${what}\n`);
  const count = (what: string): void => {
    record(what);
    counts[what] = (counts[what] ?? 0) + 1;
  };
  const change = async (n: number, removed: readonly number[] = []): Promise<void> => {
    if (stopped.aborted) return;
    const args = commandOf(stage, n, removed);
    if (random() < 0.3) {
      count("command interrupted");
      await run(args, between(0, MAX_CUT_OFF_MS));
    }
    // A server that dies meanwhile makes the command fail, and an operator then repeats it.
    await run(args, MAX_COMMAND_MS)
      .catch(() => inTurn(() => run(args, MAX_COMMAND_MS)))
      .catch(async (error: unknown) => {
        const records = await Promise.all(stage.seats.map(({ server }) => metadataOf(server.port)));
        throw new Error(`${messageOf(error)}\nThe servers have stored:\n${records.join("\n")}`);
      });
    count("servers changed");
    await inTurn(() => stage.deploy(n));
    await sleep(SETTLE_MS);
  };
  const moved = new AbortController();
  const nowAndThen = async (fault: () => Promise<void>): Promise<void> => {
    while (!moved.signal.aborted) {
      await sleep(between(APART_MS.min, APART_MS.max), undefined, { signal: moved.signal }).catch(() => 0);
      if (!moved.signal.aborted) await fault();
    }
  };
  /** No fault overlaps a rollout, or a command that is being repeated. */
  let turn: Promise<unknown> = Promise.resolve();
  const inTurn = <T>(work: () => Promise<T>): Promise<T> => {
    const done = turn.then(work);
    turn = done.catch(() => undefined);
    return done;
  };
  const faults = Promise.all([
    nowAndThen(async () => {
      const lost = await inTurn(() => loseOne(stage, between));
      if (lost === undefined) return;
      record(`server ${lost}`);
      count("server killed, back empty");
    }),
    nowAndThen(async () => count(await inTurn(() => disturb(stage, between)))),
  ]);
  try {
    await sleep(SETTLE_MS);
    await change(3);
    await change(5);
    await change(3, [3, 4]);
  } finally {
    moved.abort();
    await faults;
  }
  return counts;
}

async function metadataOf(port: number): Promise<string> {
  return respCall({ port, timeoutMs: 1_000 }, ["GET", "ql:meta"]).then(String, messageOf);
}

function addressOf({ seats }: Stage, index: number): string {
  return `127.0.0.1:${seats[index]?.server.port}`;
}

function commandOf(stage: Stage, n: number, removed: readonly number[]): readonly string[] {
  const servers = Array.from({ length: n }, (_, i) => ["--backend", `redis://${addressOf(stage, i)}`]);
  const maxValidity = ["--max-validity", `${MOVING.ttlMs.max}ms`];
  return [
    "change-servers",
    "--yes",
    ...maxValidity,
    ...servers.flat(),
    ...removed.flatMap((i) => ["--remove", `redis://${addressOf(stage, i)}`]),
  ];
}

/** Rejects when the command fails. One that takes longer than `forMs` is killed. */
async function run(args: readonly string[], forMs: number): Promise<void> {
  const program = fileURLToPath(new URL("bin/main.js", process.env["QL_DIST"]));
  const child = spawn(process.execPath, [program, ...args], { stdio: ["ignore", "pipe", "pipe"] });
  let said = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (bytes) => (said += String(bytes)));
  const timer = setTimeout(() => child.kill("SIGKILL"), forMs);
  const [code] = (await once(child, "close")) as [number | null];
  clearTimeout(timer);
  const isLate = code === null && forMs === MAX_COMMAND_MS;
  if (isLate || (code ?? 0) !== 0)
    throw new Error(`quorum-lock ${args.join(" ")}: ended with ${code}:\n${said}`);
}

/** One of the membership's servers, while three or more of them store it. Resolves to its number. */
async function loseOne({ seats }: Stage, between: Between): Promise<number | undefined> {
  const areSetUp = await Promise.all(seats.map((seat) => seat.isSetUp()));
  const setUp = seats.filter((_, i) => areSetUp[i]);
  const lost = setUp[Math.floor(between(0, setUp.length))];
  if (setUp.length < 3 || lost === undefined) return undefined;
  await lost.server.kill();
  await sleep(between(0, MAX_DOWN_MS));
  await lost.server.restart({ empty: true });
  return lost.index;
}

/** A client that is stopped for a while, beyond its TTL, or killed. Another one takes its place then. */
async function disturb(stage: Stage, between: Between): Promise<string> {
  const index = Math.floor(between(0, stage.clients));
  if (between(0, 1) < 0.5) {
    await stage.replaceClient(index);
    return "client killed and replaced";
  }
  stage.client(index).pause();
  await sleep(between(500, 4_000));
  stage.client(index).resume();
  return "client stopped";
}
