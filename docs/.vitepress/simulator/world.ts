/**
 * A running world: servers, clients and the account, built on the kernel, network and servers of
 * `npm run sim`.
 */
import { memory } from "../../../src/backends/memory.js";
import type { Deployment, KeyRecord, PeekReply } from "../../../src/core/store/backend.js";
import { DEFAULTS } from "../../../src/core/options/limits.js";
import { resolveMembership } from "../../../src/core/options/membership.js";
import { majority } from "../../../src/core/protocol/quorum.js";
import { quarantineMs } from "../../../src/core/protocol/validity.js";
import { checkExclusion } from "../../../test/simulation/checkers/exclusion.js";
import { checkStaleWrites } from "../../../test/simulation/checkers/stale-writes.js";
import { setUpServers, setUpServer } from "../../../test/simulation/set-up.js";
import { isValidAt, type LeaseRecord } from "../../../test/simulation/history.js";
import { createKernel } from "../../../test/simulation/kernel.js";
import type { Flight } from "../../../test/simulation/network.js";
import { createRecorder } from "../../../test/simulation/recorder.js";
import { createServer, type Server } from "../../../test/simulation/server.js";
import { createAccount, KEY, missing, type Account } from "./account.js";
import {
  CLOCK_SKEW_MS,
  createClient,
  TTL_MS,
  type AccountMessage,
  type Client,
  type Surroundings,
  type Write,
} from "./client.js";
import type { Fault, Scenario } from "./scenario.js";
import { turn } from "./turn.js";

/** A safety violation. */
export interface Breach {
  readonly atMs: number;
  readonly kind: "two holders" | "old write" | "lost deposit";
  /** The clients that hold the lock at that moment, by their letters. */
  readonly holders: readonly string[];
}

/** The lock's state on one server. */
export interface ServerView {
  readonly isUp: boolean;
  readonly key: KeyRecord;
  readonly memory: PeekReply;
}

export interface World {
  readonly nowMs: () => number;
  readonly clients: readonly Client[];
  readonly servers: readonly Server[];
  readonly account: Account;
  /** How many servers must grant the lock. */
  readonly quorum: number;
  /** Messages about the lock. */
  readonly flights: readonly Flight[];
  readonly accountMessages: readonly AccountMessage[];
  readonly writes: readonly Write[];
  readonly faults: readonly Fault[];
  /** The first one. */
  readonly breach: () => Breach | undefined;
  readonly leases: () => readonly LeaseRecord[];
  /** Advances time. Stops early if `stop` returns true after an event. */
  advance(toMs: number, stop?: () => boolean): Promise<void>;
  /** Injects the fault now, regardless of its scheduled time. */
  strike(fault: Fault): Promise<void>;
  inspect(server: Server): Promise<ServerView>;
}

export async function createWorld(scenario: Scenario): Promise<World> {
  const { without } = scenario;
  const kernel = createKernel(scenario.seed);
  const recorder = createRecorder(kernel);
  const account = createAccount({ checksTokens: !without.includes("fencing") });
  let incarnations = 0;
  const servers = Array.from({ length: scenario.servers }, (_, index) =>
    createServer(kernel, {
      index,
      clocks: { ratePpm: 0, wallOffsetMs: 0 },
      leap: { chance: 0, leapMs: 0 },
      nature: { grainMs: 0, durable: true },
      incarnation: () => `memory-${++incarnations}`,
    }),
  );
  const settings = {
    quorum: without.includes("majority") ? 1 : majority(servers.length),
    restartGuard: without.includes("quarantine") ? ("off" as const) : DEFAULTS.restartGuard,
  };
  const backends = servers.map(({ name, capabilities }) => ({
    ...memory({ name, newIncarnation: () => name }),
    capabilities,
  }));
  const deployment: Deployment = {
    list: resolveMembership(backends, { ...settings, listId: undefined }),
    restartGuard: settings.restartGuard,
    maxValidityMs: TTL_MS,
    clockSkewMs: CLOCK_SKEW_MS,
    quarantineMs: quarantineMs({
      maxValidityMs: TTL_MS,
      clockSkewMs: CLOCK_SKEW_MS,
      driftPpm: DEFAULTS.driftPpm,
      lateByMs: 0,
    }),
    tokenRetentionMs: DEFAULTS.tokenRetentionMs,
  };
  const flights: Flight[] = [];
  const accountMessages: AccountMessage[] = [];
  const writes: Write[] = [];
  const faults: Fault[] = [];
  let breach: Breach | undefined;
  /** How many leases and writes the checkers have seen. */
  let judged = 0;
  const surroundings: Surroundings = {
    kernel,
    servers,
    recorder,
    account,
    settings,
    countsFromReply: without.includes("counting"),
    onFlight: (flight) => {
      if (isOfInterest(flight)) flights.push(flight);
    },
    onAccountMessage: (message) => accountMessages.push(message),
    onWrite: (lease, write) => writes.push({ atMs: kernel.nowMs, lease, highest: account.highest, ...write }),
  };
  for (const stretch of setUpServers(servers, deployment, kernel)) await pass(stretch);
  const lives = new Map<string, number>();
  const clients = Array.from("ABC").slice(0, scenario.clients).map(start);

  return {
    nowMs: () => kernel.nowMs,
    clients,
    servers,
    account,
    quorum: settings.quorum,
    flights,
    accountMessages,
    writes,
    faults,
    breach: () => breach,
    leases: () => recorder.records().leases,
    advance: (toMs, stop) => pass(kernel.until(toMs, stop)),
    async strike(fault: Fault): Promise<void> {
      faults.push({ ...fault, atMs: kernel.nowMs });
      strike(fault);
      await turn();
    },
    async inspect(server: Server): Promise<ServerView> {
      const session = server.inspector(deployment);
      const [key, status] = await Promise.all([session.inspect(KEY), session.peek()]);
      return { isUp: server.isUp(), key, memory: status };
    },
  };

  async function pass(stretch: () => boolean): Promise<void> {
    do {
      await turn();
      judge();
    } while (stretch());
  }

  /** Excludes health checks, and releases of locks that the client never got. */
  function isOfInterest({ operation, client, reply }: Flight): boolean {
    if (operation !== "release") return operation === "acquire" || operation === "raise";
    return (
      reply === undefined &&
      clients.some(({ process, step }) => process.name === client && step === "releasing")
    );
  }

  function start(letter: string): Client {
    const life = (lives.get(letter) ?? 0) + 1;
    lives.set(letter, life);
    return createClient(surroundings, { letter, life });
  }

  function strike({ what, whom, forMs }: Fault): void {
    const server = servers[Number(whom.slice(-1)) - 1];
    const place = clients.findIndex(({ letter }) => whom.startsWith(letter));
    const client = clients[place];
    if (client !== undefined && server !== undefined) client.paths[server.index]?.cut("both", forMs);
    else if (client !== undefined) {
      if (what === "pause") client.process.stall(forMs);
      else if (what === "start" && client.process.hasCrashed()) clients[place] = start(client.letter);
      else if (what === "kill") {
        client.process.crash();
        recorder.crashed(client.process);
      }
    } else if (server !== undefined) {
      if (what === "kill") server.down(Infinity);
      else if (what === "start") server.heal();
      else if (what === "wipe") {
        server.restart("lost", 1);
        if (without.includes("quarantine")) void setUpServer(server, deployment);
      }
    }
  }

  /** Runs the simulation's checkers after every new lease or write. */
  function judge(): void {
    const records = recorder.records();
    const seen = records.leases.length + writes.length;
    if (breach !== undefined || seen === judged) return;
    judged = seen;
    const kind =
      checkExclusion(records).length > 0
        ? "two holders"
        : checkStaleWrites(records).length > 0
          ? "old write"
          : missing(account) > 0
            ? "lost deposit"
            : undefined;
    if (kind === undefined) return;
    const held = records.leases.filter((lease) => isValidAt(lease, kernel.nowMs));
    breach = { atMs: kernel.nowMs, kind, holders: [...new Set(held.map(letterOf))].sort() };
  }
}

/** Whether a server is up and hasn't lost any locks. */
export function votes({ isUp, memory }: ServerView): boolean {
  return isUp && (memory.kind !== "quarantined" || memory.remainingMs <= 0);
}

/** A client's letter, which stays the same across restarts. */
export function letterOf({ client }: { readonly client: string }): string {
  return client.charAt(0);
}

/** Numbers tokens 1, 2, 3 and so on. Real tokens have 16 digits, but only their order matters. */
export function tokenNumber(world: World, token: number): number {
  return world.leases().filter((lease) => lease.token <= token).length;
}

/** The clients that hold the lock by their own clocks. */
export function holders(world: World): readonly LeaseRecord[] {
  const nowMs = world.nowMs();
  return world.leases().filter((lease) => isValidAt(lease, nowMs));
}

/**
 * When the lease's validity ends, in simulated real time. All clocks in these worlds run at the same rate.
 */
export function endOf(lease: LeaseRecord, latestMs: number): number {
  const end = lease.ends.at(-1)?.validUntil;
  if (end === undefined) return lease.wonAtMs;
  return Math.min(lease.overAtMs, lease.wonAtMs + end - lease.probe(lease.wonAtMs), latestMs);
}
