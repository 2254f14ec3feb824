/**
 * Finds the shortest run that violates safety: the one with the fewest faults, and then the earliest
 * violation.
 */
import { createDice, type Dice } from "../../../test/simulation/kernel.js";
import { PLAIN, type Fault, type FaultName, type Rule, type Scenario } from "./scenario.js";
import { createWorld, type Breach, type World } from "./world.js";

/** A failing run. */
export interface Finding {
  readonly scenario: Scenario;
  readonly breach: Breach;
  /** How many worlds were tried. */
  readonly worlds: number;
}

export interface SearchOptions {
  readonly signal: AbortSignal;
  readonly onProgress: (worlds: number) => void;
}

/** The faults that each rule protects against. With all rules enabled, every kind is tried. */
const FAULTS_OF: Readonly<Record<Rule, readonly FaultName[]>> = {
  quarantine: ["wipe"],
  fencing: ["pause"],
  counting: ["pause"],
  majority: ["cut"],
};
const ALL: readonly FaultName[] = ["pause", "wipe", "cut"];

const END_MS = 1_800;
/** How many worlds to try per seed, by number of faults. */
const TRIES = [1, 12, 24, 8] as const;
const LENGTHS_MS = [100, 250, 600, 1_200] as const;

/** How long to keep searching for a shorter run after the first failure. */
const MORE_MS = 2_500;

/** Resolves to undefined if the signal aborts before a failing run is found. */
export async function findBreach(
  rules: Pick<Scenario, "clients" | "servers" | "without">,
  { signal, onProgress }: SearchOptions,
): Promise<Finding | undefined> {
  const dice = createDice(1);
  let worlds = 0;
  const run = (scenario: Scenario): Promise<World> => {
    onProgress(++worlds);
    return play(scenario);
  };
  const kinds = rules.without.length === 0 ? ALL : rules.without.flatMap((rule) => FAULTS_OF[rule]);
  let best: Finding | undefined;
  let enoughAtMs = Infinity;
  for (let seed = 1; ; seed++) {
    const { clients, servers, without } = rules;
    const plain = { ...PLAIN, clients, servers, without, seed, faults: [] };
    const { flights } = await run(plain);
    const moments = flights.map(({ sentAtMs, arrivalMs }) => dice.between(sentAtMs, arrivalMs));
    for (const [faults, tries] of TRIES.entries()) {
      if (best !== undefined && best.scenario.faults.length < faults) break;
      for (let left = tries; left > 0; left--) {
        if (signal.aborted || performance.now() > enoughAtMs) return best && { ...best, worlds };
        const scenario = { ...plain, faults: drawFaults(dice, { rules, kinds, moments, faults }) };
        const breach = (await run(scenario)).breach();
        if (breach === undefined) continue;
        const found = await shortened({ scenario, breach, worlds }, run);
        if (best === undefined) enoughAtMs = performance.now() + MORE_MS;
        if (best === undefined || isShorter(found, best)) best = found;
      }
    }
  }
}

function isShorter(a: Finding, b: Finding): boolean {
  const more = a.scenario.faults.length - b.scenario.faults.length;
  return more < 0 || (more === 0 && a.breach.atMs < b.breach.atMs);
}

/** Plays a world to its end, or to its first breach. */
async function play(scenario: Scenario): Promise<World> {
  const world = await createWorld(scenario);
  const isBroken = (): boolean => world.breach() !== undefined;
  for (const fault of scenario.faults) {
    await world.advance(fault.atMs, isBroken);
    if (isBroken()) return world;
    await world.strike(fault);
  }
  await world.advance(END_MS, isBroken);
  return world;
}

/** Removes every fault that isn't needed to reproduce the breach. */
async function shortened(found: Finding, run: (scenario: Scenario) => Promise<World>): Promise<Finding> {
  for (const fault of found.scenario.faults) {
    const scenario = { ...found.scenario, faults: found.scenario.faults.filter((each) => each !== fault) };
    const breach = (await run(scenario)).breach();
    if (breach !== undefined) return shortened({ ...found, scenario, breach }, run);
  }
  return found;
}

function drawFaults(
  dice: Dice,
  from: {
    readonly rules: Pick<Scenario, "clients" | "servers">;
    readonly kinds: readonly FaultName[];
    readonly moments: readonly number[];
    readonly faults: number;
  },
): readonly Fault[] {
  const { clients, servers } = from.rules;
  return Array.from({ length: from.faults }, (): Fault => {
    const what = dice.pick(from.kinds);
    const client = "ABC".charAt(dice.whole(0, clients - 1));
    const server = `${dice.whole(1, servers)}`;
    return {
      atMs: Math.ceil(dice.pick(from.moments)),
      what,
      whom: what === "pause" ? client : what === "wipe" ? server : client + server,
      forMs: what === "wipe" ? 0 : dice.pick(LENGTHS_MS),
    };
  }).sort((a, b) => a.atMs - b.atMs);
}
