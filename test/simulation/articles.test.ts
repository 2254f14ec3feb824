/**
 * The worlds on the pages end as their text says. `test/package/site/` tests the page that plays them.
 */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { createPlayer, type Player } from "../../docs/.vitepress/simulator/player.js";
import { readScenario } from "../../docs/.vitepress/simulator/scenario.js";
import { narrate } from "../../docs/.vitepress/simulator/narration.js";

declare global {
  /** Of the browser. */
  function requestAnimationFrame(run: () => void): number;
}

const END_MS = 2_000;
const STEP_MS = 20;

/** The end of each world, in the order of the page. */
const PAGES = {
  "internals/redlock": [
    /€20 is gone/,
    /^Rejected\. A has token 1/,
    /A and B both have the lock/,
    "nothing breaks",
    "only in the browser",
  ],
};

/** The worlds of a page, each as far as its text. */
async function playersOf(name: string): Promise<readonly Player[]> {
  const page = readFileSync(new URL(`../../docs/${name}.md`, import.meta.url), "utf8");
  const worlds = [...page.matchAll(/\bsimulator\.md#([^)]+)\)/g)].map(([, text = ""]) => readScenario(text));
  const options = { speed: () => 1, isCalm: () => true, isStory: true, onChange: async () => undefined };
  return Promise.all(worlds.map((scenario) => createPlayer({ scenario, ...options })));
}

test.each(Object.entries(PAGES))("%s", async (page, endings) => {
  const players = await playersOf(page);
  expect(players).toHaveLength(endings.length);
  for (const [i, player] of players.entries()) {
    const said: string[] = [];
    for (let atMs = STEP_MS; atMs <= END_MS; atMs += STEP_MS) {
      await player.skip(atMs);
      const { world } = player;
      const views = await Promise.all(world.servers.map((server) => world.inspect(server)));
      said.push(narrate(world, views, player.scenario.without).text);
    }
    player.end();
    const ending = endings[i];
    if (ending instanceof RegExp) expect(said).toContainEqual(expect.stringMatching(ending));
    else expect(player.world.breach()).toBeUndefined();
  }
});
