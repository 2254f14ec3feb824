/**
 * The worlds on the pages end as their text says. `test/package/site/` tests the page that plays them.
 */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { createPlayer, type Player } from "../../docs/.vitepress/simulator/player.js";
import { readScenario } from "../../docs/.vitepress/simulator/scenario.js";
import { createStory } from "../../docs/.vitepress/simulator/story.js";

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
    /^A writes €110 with token 1, .* Rejected/,
    /A and B had the lock at the same time/,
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
    const tellNew = createStory(player.scenario);
    for (let atMs = STEP_MS; atMs <= END_MS; atMs += STEP_MS) {
      await player.skip(atMs);
      said.push(...tellNew(player.world).map(({ text }) => text));
    }
    player.end();
    const ending = endings[i];
    if (ending instanceof RegExp) expect(said).toContainEqual(expect.stringMatching(ending));
    else expect(player.world.breach()).toBeUndefined();
  }
});
