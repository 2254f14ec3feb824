/** Each scene of the simulator makes its point. `test/package/site/` tests the page that plays them. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { createPlayer } from "../../docs/.vitepress/simulator/player.js";
import { createDirector, SCENES, type Scene } from "../../docs/.vitepress/simulator/scenes.js";
import {
  FAILING_RUNS,
  PLAIN,
  readScenario,
  type Rule,
  type Strike,
} from "../../docs/.vitepress/simulator/scenario.js";
import { statusOf } from "../../docs/.vitepress/simulator/state.js";
import { createStory } from "../../docs/.vitepress/simulator/story.js";
import { holders, letterOf, votes } from "../../docs/.vitepress/simulator/world.js";

const STEP_MS = 5;
const END_MS = 10_000;

/** What each scene must say in its log or its status, in this order. */
const POINTS: Readonly<Record<string, readonly string[]>> = {
  "One at a time": ["A gets the lock, with token 1.", "B gets the lock, with token 2."],
  "A server dies": [
    "Server 3 is killed.",
    "A holds the lock. Votes: 2 for A. Servers that can vote: 2 of 3, with 2 needed.",
    "B gets the lock, with token 2.",
  ],
  "Two servers die": [
    "A holds the lock. Votes: 1 for A. Servers that can vote: 1 of 3, with 2 needed.",
    "Nobody holds the lock.",
    "Server 2 is back",
    "gets the lock, with token 2.",
  ],
  "A worker freezes": [
    "A freezes",
    "A's lock has expired.",
    "B gets the lock, with token 2.",
    "A writes €110 with token 1, after its lock has expired. Rejected: the account has seen token 2.",
  ],
};

/** A scene. `next` lets time pass, and returns the log's new lines, followed by the status. */
async function open({ scenario }: Pick<Scene, "scenario">) {
  const options = { speed: () => 1, isCalm: () => true, isStory: false, onChange: async () => undefined };
  const player = await createPlayer({ scenario, ...options });
  const { world } = player;
  const tellNew = createStory(scenario);
  const next = async (): Promise<readonly string[]> => {
    await player.skip(world.nowMs() + STEP_MS);
    const views = await Promise.all(world.servers.map((server) => world.inspect(server)));
    return [...tellNew(world), statusOf(world, views)].map(({ text }) => text);
  };
  return { player, world, next };
}

async function play(scene: Scene): Promise<readonly string[]> {
  const { player, world, next } = await open(scene);
  const director = createDirector(scene);
  const said: string[] = [];
  while (world.nowMs() < END_MS && director.part < 1) {
    said.push(...(await next()));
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
    const at = said.findIndex((text, i) => i >= from && text.includes(point));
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

test.each([
  ["seed=7&clients=1&faults=210-pause-A-800", "Accepted: no higher token has reached the account."],
  [FAILING_RUNS.fencing, "Accepted: the account doesn't check tokens."],
  ["seed=7&faults=210-pause-A-800", "Rejected: the account has seen token 2."],
])("a late write says why it was accepted or rejected: %s", async (link, verdict) => {
  const { player, next } = await open({ scenario: readScenario(link) });
  await player.skip(1_500);
  expect(await next()).toContain(`A writes €110 with token 1, after its lock has expired. ${verdict}`);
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

test("the status describes the present state, whatever the reader clicks", async () => {
  const isTrueOfState = fc.asyncProperty(clicks, rulesOff, async (all, without) => {
    const { player, world, next } = await open({ scenario: { ...PLAIN, without } });
    for (const { strike, steps } of all) {
      await player.strike([strike]);
      for (let step = 0; step < steps; step++) {
        const text = (await next()).at(-1) ?? "";
        const views = await Promise.all(world.servers.map((server) => world.inspect(server)));
        const voting = views.filter(votes).length;
        const holding = [...new Set(holders(world).map(letterOf))].sort();

        expect(text).toContain(`${voting} of 3`);
        expect(text.split(" hold")[0]).toBe(holding.join(" and ") || "Nobody");
        for (const letter of ["A", "B"]) {
          const granting = views.filter(({ isUp, key }) => isUp && key.lock?.owner.startsWith(letter));
          const [, count = 0] = new RegExp(`(\\d) for ${letter}`).exec(text) ?? [];
          expect(Number(count), text).toBe(granting.length);
        }
      }
    }
    player.end();
  });
  await fc.assert(isTrueOfState, { seed: 1, numRuns: 25 });
});
