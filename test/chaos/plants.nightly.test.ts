/** Runs of chaos with a planted bug. The verdict must see it and keep the histories. */
import { readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { describeWithServer } from "../support/servers/needs.js";
import { PLANTS, type Plant } from "./client-task.js";
import { chaos, ROOT, TIMEOUT_MS } from "./run-chaos.js";
import { addToSummary } from "../support/summary.js";

interface Seen {
  /** A phase and a seed that show the bug soon. */
  readonly words: readonly string[];
  /** What the verdict must say. */
  readonly by: RegExp;
  /** The same of Porcupine, which knows nothing of loss signals. */
  readonly byPorcupine?: RegExp;
}

const SEEN: Readonly<Record<Plant, Seen>> = {
  minority: { words: ["--phase", "network", "--minutes", "0.1"], by: /: lock: /, byPorcupine: /: lock / },
  "deaf-guard": {
    words: ["--phase", "clients", "--minutes", "0.15", "--clients", "4"],
    by: /: resource: (postgres|redis) took a write/,
    byPorcupine: /: (postgres|redis) /,
  },
  "restart-guard-off": {
    words: ["--phase", "kills", "--minutes", "0.2", "--seed", "2"],
    by: /: lock: /,
    byPorcupine: /: lock /,
  },
  "late-signal": {
    words: ["--phase", "freezes", "--minutes", "0.15"],
    by: /: loss signal: .* after the end/,
  },
};

await describeWithServer("postgres", "the verdict of chaos fails when", () => {
  test.each(Object.entries(PLANTS))("%s: %s", { timeout: TIMEOUT_MS }, async (plant) => {
    const { words, by, byPorcupine } = SEEN[plant as Plant];
    const run = (): ReturnType<typeof chaos> => chaos("--backends", "3", "--plant", plant, ...words);
    let last = await run();
    // Short runs show a bug by chance, and less often on a busy machine.
    for (let more = 3; more > 0 && last.code === 0; more--) {
      addToSummary("repeated", `chaos did not find the planted bug "${plant}"`);
      last = await run();
    }
    const { code, said, verdict } = last;
    expect(code, said).toBe(1);
    expect(
      verdict.violations.filter((each) => by.test(each)),
      said,
    ).not.toEqual([]);
    if (byPorcupine !== undefined && !verdict.skipped.some((line) => line.startsWith("Porcupine"))) {
      const judged = verdict.violations.filter((each) => each.includes(": porcupine: "));
      expect(judged, said).toContainEqual(expect.stringMatching(byPorcupine));
    }
    const kept = join(ROOT, /The histories are in (\S+)/.exec(said)?.[1] ?? "");
    const first = join(kept, `000-${verdict.phases[0]?.phase}`);
    // Any one client may have been stopped before its first lock.
    const histories = readdirSync(first).filter((file) => file.endsWith(".jsonl"));
    expect(histories).toContain("c0.1.jsonl");
    expect(histories.map((file) => readFileSync(join(first, file), "utf8")).join("")).toContain('"acquired"');
    expect(readFileSync(join(first, "phase.json"), "utf8")).toContain('"postgres"');
    rmSync(kept, { recursive: true, force: true });
  });
});
