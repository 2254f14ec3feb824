/** Each scene of the simulator makes its point. `test/package/site/` tests the page that plays them. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { createPlayer } from "../../docs/.vitepress/simulator/player.js";
import { createDirector, SCENES, type Scene } from "../../docs/.vitepress/simulator/scenes.js";
import { narrate } from "../../docs/.vitepress/simulator/narration.js";
import {
  FAILING_RUNS,
  PLAIN,
  readScenario,
  type Rule,
  type Strike,
} from "../../docs/.vitepress/simulator/scenario.js";
import { holders, letterOf, votes } from "../../docs/.vitepress/simulator/world.js";

const STEP_MS = 5;
const END_MS = 10_000;
/** Longer than a lock lasts. */
const FROZEN_MS = 800;

/** What each scene must say, in this order. */
const POINTS: Readonly<Record<string, readonly string[]>> = {
  "One at a time": ["A has the lock, with token 1.", "B has the lock, with token 2."],
  "A server dies": [
    "A server dies. A keeps the lock, because 2 of 3 are a majority.",
    "B gets the lock, because 2 of 3 are a majority.",
  ],
  "Two servers die": [
    "Two servers die, so no new locks can be granted. A can still finish its work.",
    "Only 1 of 3 servers can vote, which isn't a majority, so the work has to wait.",
    "Server 2 is back, and 2 of 3 are a majority again.",
  ],
  "A worker freezes": [
    "A freezes while holding the lock.",
    "B takes over, with token 2.",
    "A wakes up and carries on as if no time had passed.",
    "Rejected. A has token 1, but the account has already seen 2.",
  ],
};

/** A scene, and what its sentences say while time passes. */
async function open({ scenario }: Pick<Scene, "scenario">) {
  const options = { speed: () => 1, isCalm: () => true, isStory: false, onChange: async () => undefined };
  const player = await createPlayer({ scenario, ...options });
  const { world } = player;
  const next = async (): Promise<string> => {
    await player.skip(world.nowMs() + STEP_MS);
    const views = await Promise.all(world.servers.map((server) => world.inspect(server)));
    return narrate(world, views, scenario.without).text;
  };
  return { player, world, next };
}

async function play(scene: Scene): Promise<readonly string[]> {
  const { player, world, next } = await open(scene);
  const director = createDirector(scene);
  const said: string[] = [];
  while (world.nowMs() < END_MS && director.part < 1) {
    said.push(await next());
    const strikes = director.direct(world);
    if (strikes.length > 0) await player.strike(strikes);
  }
  player.end();
  return said;
}

test.each(SCENES)("$name", async (scene) => {
  const said = await play(scene);
  let from = 0;
  for (const point of POINTS[scene.name] ?? ["a point"]) {
    const at = said.findIndex((text, i) => i >= from && text.startsWith(point));
    expect(at, `${point} in ${[...new Set(said)].join(" ")}`).not.toBe(-1);
    from = at;
  }
});

test.each(SCENES)("the first client with a majority gets the lock: $name", async (scene) => {
  const { player, world, next } = await open(scene);
  let first: string | undefined;
  while (world.leases().length === 0) {
    await next();
    expect(world.nowMs()).toBeLessThan(END_MS);
    const keys = await Promise.all(world.servers.map((server) => world.inspect(server)));
    const owners = keys.flatMap(({ key }) => key.lock?.owner.charAt(0) ?? []);
    first ??= owners.find((owner) => owners.filter((each) => each === owner).length >= world.quorum);
  }
  player.end();
  expect(world.leases()[0]?.client.charAt(0)).toBe(first);
});

test("explains the effect of a reader's faults in every scene", async () => {
  const { player, next } = await open(SCENES[0]);
  const until = async (sentence: string): Promise<void> => {
    const said = new Set<string>();
    while (![...said].some((text) => text.startsWith(sentence))) {
      said.add(await next());
      expect(player.world.nowMs(), `${sentence} in ${[...said].join(" ")}`).toBeLessThan(END_MS);
    }
  };
  await until("A has the lock");
  await player.strike([
    ["kill", "1"],
    ["kill", "2"],
  ]);
  await until("Two servers die, so no new locks can be granted.");
  await until("Only 1 of 3 servers can vote, which isn't a majority, so the work has to wait.");
  await player.strike([
    ["start", "1"],
    ["start", "2"],
  ]);
  await until("A has the lock");
  await player.strike([["pause", "A", FROZEN_MS]]);
  await until("Rejected. A has token");
  player.end();
});

/** The other two can only be turned off in the site's bundle, so the tests in a browser play their runs. */
const RULES: Rule[] = ["fencing", "quarantine"];

test.each(RULES)("a run breaks without the rule %s, and not with it", async (rule) => {
  const scenario = readScenario(FAILING_RUNS[rule]);
  expect(scenario.without).toEqual([rule]);
  const breaches = [];
  for (const without of [scenario.without, []]) {
    const { player, world } = await open({ scenario: { ...scenario, without } });
    await player.skip(3_000);
    breaches.push(world.breach() !== undefined);
    player.end();
  }
  expect(breaches).toEqual([true, false]);
});

const clicks = fc.array(
  fc.record({
    strike: fc.oneof(
      fc.tuple(fc.constantFrom("kill", "start"), fc.constantFrom("1", "2", "3")),
      fc.tuple(fc.constant("pause"), fc.constantFrom("A", "B")),
    ) as fc.Arbitrary<Strike>,
    steps: fc.integer({ min: 1, max: 60 }),
  }),
  { minLength: 4, maxLength: 8 },
);
const rulesOff = fc.subarray(RULES, { maxLength: 1 });

test("the banner describes the present state, whatever the reader clicks", async () => {
  const isTrueOfState = fc.asyncProperty(clicks, rulesOff, async (all, without) => {
    const { player, world, next } = await open({ scenario: { ...PLAIN, without } });
    for (const { strike, steps } of all) {
      await player.strike([strike]);
      for (let step = 0; step < steps; step++) {
        const text = await next();
        const views = await Promise.all(world.servers.map((server) => world.inspect(server)));
        const voting = views.filter(votes).length;
        const holding = [...new Set(holders(world).map(letterOf))].sort();

        const count = /(\d) of 3/.exec(text)?.[1] ?? (text.includes("No server can vote") ? 0 : voting);
        expect(Number(count), text).toBe(voting);
        expect(/have the lock/.test(text), text).toBe(holding.length > 1);
        const [, holder] = /\b([AB]) (?:has|keeps|gets) the lock/.exec(text) ?? [];
        if (holder !== undefined) expect(holding, text).toEqual([holder]);
        if (/Nobody has|for the lock|work has to wait/.test(text)) expect(holding, text).toEqual([]);
        expect(text.startsWith("Broken"), text).toBe(world.breach() !== undefined);
      }
    }
    player.end();
  });
  await fc.assert(isTrueOfState, { seed: 1, numRuns: 25 });
});
