/** Worlds of every kind, as tests. `npm run sim -- --minutes 30` runs any number of them. */
import { describe, expect, test } from "vitest";
import { INSIDE_NAMES, OUTSIDE_NAMES, PROFILES, type ProfileName } from "./profiles.js";
import { runWorlds, type Failure, type Tally } from "./run.js";

interface Worlds {
  readonly firstSeed: number;
  /** How many worlds of each profile that stays inside the assumptions. */
  readonly inside: number;
  /** How many of each that leaves them. */
  readonly outside: number;
}

const LIMIT_MS = 300_000;

async function run(
  name: ProfileName,
  { firstSeed, seeds }: { readonly firstSeed: number; readonly seeds: number },
): Promise<Tally> {
  let failure: Failure | undefined;
  const tallies = await runWorlds(
    { profiles: [name], firstSeed, seeds, withinMs: undefined },
    (_sofar, found) => {
      failure = found;
      return found === undefined ? "go on" : "stop";
    },
  );
  if (failure !== undefined) {
    const [{ checker, what } = { checker: "", what: "" }] = failure.broken;
    expect.fail(
      `${checker}: ${what}\nshrink and see it with: npm run sim -- --profile ${name} --seed ${failure.plan.seed} --seeds 1`,
    );
  }
  const tally = tallies.get(name);
  if (tally === undefined) expect.fail(`no world of ${name} was run`);
  return tally;
}

function describeWorlds({ firstSeed, inside, outside }: Worlds): void {
  describe("every promise of the production code", () => {
    test.each(INSIDE_NAMES.map((name) => [PROFILES[name].what, name] as const))(
      "holds in worlds inside the assumptions: %s",
      async (_what, name) => {
        const { worlds, events, faults, leases } = await run(name, { firstSeed, seeds: inside });
        expect(worlds).toBe(inside);
        // A world in which nothing happens would pass too.
        expect(events / worlds).toBeGreaterThan(150);
        expect(faults / worlds).toBeGreaterThan(name === "server-clocks-set-back" ? 2 : 5);
        // The first moments of a deployment are over before many leases are won.
        const isAboutTheStart = "fromTheStart" in PROFILES[name];
        // Backends that keep losing their data are in quarantine most of the time.
        const minLeases = name === "data-loss-after-read" ? 0.1 : isAboutTheStart ? 0.05 : 1;
        expect(leases / worlds).toBeGreaterThan(minLeases);
      },
      LIMIT_MS,
    );

    test.each(OUTSIDE_NAMES.map((name) => [PROFILES[name].what, name] as const))(
      "holds as far as it is promised outside of them: %s",
      async (_what, name) => {
        const { worlds, leases } = await run(name, { firstSeed, seeds: outside });
        expect(worlds).toBe(outside);
        expect(leases / worlds).toBeGreaterThan(1);
      },
      LIMIT_MS,
    );

    test("is violated where its assumption is broken, which shows that these worlds do break it", async () => {
      const { excused } = await run("early-expiry", { firstSeed, seeds: outside });
      expect(excused["exclusion"]).toBeGreaterThan(outside / 10);
    });
  });
}

describeWorlds({ firstSeed: 1, inside: 5, outside: 5 });
describe("with more seeds", { tags: ["nightly"] }, () =>
  describeWorlds({ firstSeed: 6, inside: 24, outside: 10 }),
);
