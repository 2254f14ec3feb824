/**
 * The servers and hosts of one scenario: production lockers and memory backends, on the simulator's clocks
 * and network.
 */
import { createLocker, type Locker } from "../../../../src/index.js";
import { resolveOptions } from "../../../../src/core/options/locker.js";
import type { Deployment } from "../../../../src/core/store/backend.js";
import { createKernel, type Dice, type Kernel } from "../../kernel.js";
import { createPath, type Loss, type Path } from "../../network.js";
import { createSimProcess, LABEL, type SimProcess } from "../../process.js";
import { createServer, type Server } from "../../server.js";
import { emptyHistory, type History, type HostRecord } from "../history.js";
import type { Scenario, ServerPlan, WrongMembership } from "../scenario.js";

/** Lockers have the default settings, and clocks are as wrong as those allow. */
export const DRIFT_PPM = 5_000;
const MAX_OFFSET_MS = 450;
/** The first step comes this long after the servers were set up. */
export const BEGIN_MS = 600_000 + 20_000;
/** A driver gives up on a silent connection after this time. */
export const CONNECTION_MS = 5_000;

/** A server that only a wrong membership has. */
const ADDED: ServerPlan = { kind: "scripted" };

export interface Host extends HostRecord {
  readonly process: SimProcess;
  readonly paths: readonly Path[];
  readonly locker: Locker;
  readonly hasWrongMembership: boolean;
}

export interface Request {
  readonly host: Host;
  readonly server: number;
  readonly operation: string;
  readonly args: readonly unknown[];
}

export class World {
  readonly kernel: Kernel;
  readonly history: History;
  readonly servers: readonly Server[];
  readonly hosts: Host[] = [];
  /** Sees each request as it is sent, and may lose it. */
  onRequest: (request: Request) => Loss | undefined = () => undefined;
  /** Sees each release that reports success. */
  onReleased: (ownerHash: string) => void = () => undefined;
  readonly #dice: Dice;
  readonly #current = new Map<string, Host>();
  #incarnations = 0;

  constructor(scenario: Scenario) {
    this.kernel = createKernel(scenario.seed ?? 0);
    this.history = emptyHistory(scenario);
    this.#dice = this.kernel.dice();

    this.servers = scenario.servers.map((plan, index) => this.#createServer(plan, index));
  }

  get nowMs(): number {
    return this.kernel.nowMs;
  }

  /** The settings of a locker that has the first `count` servers. */
  deployment(count = this.servers.length): Deployment {
    const process = createSimProcess(this.kernel, "setup", { ratePpm: 0, wallOffsetMs: 0 });
    const backends = this.servers
      .slice(0, count)
      .map((server) => this.#path(process, server).connect("setup"));
    return resolveOptions({ backends }).deployment;
  }

  /** The process that runs on a host. If the last one was killed or is draining, this starts another. */
  host(name: string, wrongMembership?: WrongMembership): Host {
    const current = this.#current.get(name);
    if (current?.endsAtMs === Infinity) return current;

    const host = this.#start(current === undefined ? name : `${current.name}'`, wrongMembership);
    this.#current.set(name, host);
    this.hosts.push(host);
    return host;
  }

  /** Waits as code on that host would: for longer if it is paused, and forever if it is killed. */
  sleep({ process }: Host, ms: number): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        if (process.hasCrashed()) return;
        if (process.runsAgainAtMs() > this.nowMs) this.kernel.plan(process.runsAgainAtMs(), wake);
        else resolve();
      };
      this.kernel.plan(this.nowMs + ms, wake);
    });
  }

  log(who: string, what: string): void {
    this.history.log.push(`${timeText(this.nowMs).padStart(10)}  ${who.padEnd(5)} ${what}`);
  }

  #createServer({ kind, driftPpm = 0 }: ServerPlan, index: number): Server {
    return createServer(this.kernel, {
      index,
      clocks: { ratePpm: driftPpm, wallOffsetMs: this.#offsetMs() },
      leap: { chance: 0, leapMs: 0 },
      nature: { grainMs: 0, durable: isDurable(kind) },
      incarnation: () => `incarnation-${++this.#incarnations}`,
    });
  }

  #start(name: string, wrongMembership: WrongMembership | undefined): Host {
    const ratePpm = this.#dice.pick([-DRIFT_PPM, 0, DRIFT_PPM]);
    const process = createSimProcess(this.kernel, name, { ratePpm, wallOffsetMs: this.#offsetMs() });
    const paths = this.servers.map((server) =>
      this.#path(process, server, (operation, args) =>
        this.onRequest({ host, server: server.index, operation, args }),
      ),
    );
    const { keeps = paths.length, adds = 0 } = wrongMembership ?? {};
    const added = Array.from({ length: adds }, (_, i) =>
      this.#path(process, this.#createServer(ADDED, paths.length + i)),
    );
    const backends = [...paths.slice(0, keeps), ...added].map((path) => path.connect(name));
    const hasWrongMembership = wrongMembership !== undefined;
    const maxValidityMs = hasWrongMembership && keeps >= paths.length && adds === 0 ? 60_000 : undefined;
    const locker = createLocker({ backends, system: process.system, label: LABEL, maxValidityMs });
    const host: Host = { name, process, paths, locker, hasWrongMembership, endsAtMs: Infinity };

    const { surprises } = this.history;
    locker.on("released", ({ outcome, ownerHash }) => outcome === "released" && this.onReleased(ownerHash));
    locker.on("warning", ({ code, message }) => {
      if (code === "INTERNAL_ERROR") surprises.push(message);
    });
    return host;
  }

  #path(
    process: SimProcess,
    server: Server,
    loses?: (operation: string, args: readonly unknown[]) => Loss | undefined,
  ): Path {
    const { kind } = this.history.scenario.servers[server.index] ?? ADDED;
    return createPath(this.kernel, {
      process,
      server,
      maxHopMs: this.history.scenario.maxHopMs ?? this.#dice.pick([1, 2, 20]),
      inOrder: !isDurable(kind),
      calls: kind !== "compare-and-swap",
      plain: kind === "compare-and-swap" ? 0 : 1,
      adversity: {},
      resent: false,
      connectionMs: CONNECTION_MS,
      ...(loses && { loses }),
    });
  }

  #offsetMs(): number {
    return this.#dice.whole(-MAX_OFFSET_MS, MAX_OFFSET_MS);
  }
}

function isDurable(kind: ServerPlan["kind"]): boolean {
  return kind === "durable";
}

/** In seconds since the first step. */
export function timeText(atMs: number): string {
  return `${((atMs - BEGIN_MS) / 1000).toFixed(3)} s`;
}
