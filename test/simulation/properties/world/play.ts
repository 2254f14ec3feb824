/**
 * Plays a scenario in virtual time. When its faults are over, further calls probe whether the deployment has
 * recovered.
 */
import { drive, type Running } from "../../drain.js";
import { setUpServers } from "../../set-up.js";
import { trackAsyncStorages } from "../../../support/vitest/async-storages.js";
import type { CallRecord, History } from "../history.js";
import { majority, type Scenario, type Step } from "../scenario.js";
import { Audit, SOON_MS } from "./audit.js";
import { RunningCall, type Surroundings } from "./calls.js";
import { exit, Faults } from "./faults.js";
import { createResource } from "./resource.js";
import { BEGIN_MS, World, type Host } from "./world.js";

/** A call that takes longer than this hangs. */
const HANG_MS = 1_200_000;
/** Longer than a quarantine. */
const RECOVERY_MS = 45_000;
/** Longer than any TTL. */
const REST_MS = 300_000;

export async function play(scenario: Scenario): Promise<History> {
  // Failing requests create thousands of errors, and nobody reads their stacks.
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = 0;
  const disableStorages = trackAsyncStorages();
  try {
    return await drive(new Play(scenario).run());
  } finally {
    disableStorages();
    Error.stackTraceLimit = stackTraceLimit;
  }
}

/** Each smallest set of servers that can grant a lock. */
export function majoritiesOf(count: number): readonly (readonly number[])[] {
  const all = Array.from({ length: count }, (_, index) => index);
  const subsets = Array.from({ length: 2 ** count }, (_, bits) => all.filter((index) => (bits >> index) & 1));
  return subsets.filter(({ length }) => length === majority(count));
}

class Play {
  readonly #scenario: Scenario;
  readonly #world: World;
  readonly #around: Surroundings;

  constructor(scenario: Scenario) {
    const world = new World(scenario);
    const audit = new Audit(world, world.deployment());
    const faults = new Faults(world, (atMs) => audit.lookForUnwantedLocks(atMs));
    this.#scenario = scenario;
    this.#world = world;
    this.#around = { world, audit, faults, write: createResource(world.history) };
  }

  *run(): Running<History> {
    const world = this.#world;
    const { setUp = world.servers.length, steps } = this.#scenario;
    if (setUp > 0) yield* setUpServers(world.servers.slice(0, setUp), world.deployment(setUp), world.kernel);
    yield world.kernel.until(BEGIN_MS);

    for (const step of steps) {
      if (step.afterMs !== undefined) yield* this.#wait(step.afterMs);
      const { host = 1, wrongMembership } = step;
      const name =
        wrongMembership === undefined ? `h${host}` : `w${wrongMembership.keeps}+${wrongMembership.adds}`;
      void new RunningCall(this.#around, world.host(name, wrongMembership), step);
    }
    yield* this.#settle();
    yield world.kernel.until(this.#around.faults.stop());
    yield* this.#wait(SOON_MS);

    world.log("", "The faults are over.");
    yield* this.#probeRunningHosts();
    yield* this.#closeAll();
    yield* this.#wait(REST_MS);
    yield* this.#probeKeys();

    // Each holder's write was stuck in the network until now.
    for (const { key, token } of world.history.holds)
      if (token !== undefined) this.#around.write({ key, token });
    yield* this.#wait(0);
    return world.history;
  }

  /**
   * The hosts that have lived through the faults take a new key. So does a new one, which finishes any
   * change of the servers.
   */
  *#probeRunningHosts(): Running<void> {
    const world = this.#world;
    const fresh = world.host("new");
    if (this.#scenario.steps.some(({ call }) => call === "changeServers"))
      yield* this.#probe(fresh, { call: "changeServers" });
    for (const host of this.#runningHosts().filter(({ hasWrongMembership }) => !hasWrongMembership))
      yield* this.#probe(host, { call: "acquire", keys: [`key of ${host.name}`], waitMs: RECOVERY_MS });
  }

  *#closeAll(): Running<void> {
    const world = this.#world;
    const hosts = this.#runningHosts();
    let open = hosts.length;
    for (const host of hosts) {
      host.endsAtMs = world.nowMs + REST_MS;
      void host.locker.close({ drainMs: REST_MS }).then(() => open--);
    }
    yield world.kernel.until(world.nowMs + HANG_MS, () => open === 0);
    yield* this.#wait(SOON_MS);

    if (open > 0) world.history.surprises.push("close() hangs");
    for (const { name, process } of hosts)
      if (process.timers() > 0) world.history.surprises.push(`${name} has a timer after close()`);
  }

  /** Each majority alone grants every key that was used. */
  *#probeKeys(): Running<void> {
    const { holds, raises, calls } = this.#world.history;
    const asked = calls.flatMap(({ step, isProbe }) => ("keys" in step && !isProbe ? step.keys : []));
    const held = holds.filter(({ call, ownerHash }) => !call.isProbe && ownerHash !== undefined);
    const keys = new Set([...asked, ...[...held, ...raises].map(({ key }) => key)]);
    for (const host of this.#confinedHosts()) {
      for (const key of keys) {
        const step: Step = key.startsWith("pool#")
          ? { call: "withPermit" }
          : { call: "acquire", keys: [key] };
        yield* this.#probe(host, step);
      }
      void exit(this.#world, host, 0);
    }
  }

  /** A new host for each majority, which reaches no other server. */
  *#confinedHosts(): Iterable<Host> {
    const majorities = majoritiesOf(this.#world.servers.length);
    const first = (this.#scenario.firstMajority ?? 0) % majorities.length;
    for (const servers of [...majorities.slice(first), ...majorities.slice(0, first)]) {
      const host = this.#world.host(`m${servers.map((index) => index + 1).join("")}`);
      this.#around.faults.confine(host, servers);
      yield host;
    }
  }

  #runningHosts(): readonly Host[] {
    return this.#world.hosts.filter(({ endsAtMs }) => endsAtMs === Infinity);
  }

  *#probe(host: Host, step: Step): Running<void> {
    yield* this.#settle([new RunningCall(this.#around, host, step, { isProbe: true }).record]);
  }

  *#settle(calls: readonly CallRecord[] = this.#world.history.calls): Running<void> {
    const { kernel } = this.#world;
    const isOver = ({ outcome, host, continuesOn = host }: CallRecord): boolean =>
      outcome !== undefined || continuesOn.endsAtMs <= kernel.nowMs;
    yield kernel.until(kernel.nowMs + HANG_MS, () => calls.every(isOver));
    for (const call of calls) if (!isOver(call)) call.outcome = "hangs";
  }

  *#wait(ms: number): Running<void> {
    yield this.#world.kernel.until(this.#world.nowMs + ms);
  }
}
