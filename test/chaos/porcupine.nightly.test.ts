/**
 * Porcupine and our own checkers read the same histories, each in its own way, and must see the same faults.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { violationsOf } from "./checkers/all.js";
import { readHistory, type Line } from "./history.js";
import { bringPorcupine, writePhase } from "./porcupine.js";
import { addToSummary } from "../support/summary.js";

interface Held {
  readonly token: bigint;
  readonly fromMs: number;
  readonly untilMs: number;
  /** It writes when it has the lock, and then, if that is given. */
  readonly writesAgainMs?: number;
}

const first: Held = { token: 10n, fromMs: 100, untilMs: 900 };
const second: Held = { token: 20n, fromMs: 1_000, untilMs: 1_500 };

/** Our checker for each kind of object that Porcupine names. */
const CHECKER_OF: Readonly<Record<string, string>> = { lock: "lock", redis: "resource" };

const porcupine = await bringPorcupine();
if ("missing" in porcupine) addToSummary("skipped", porcupine.missing);

describe.skipIf("missing" in porcupine)("Porcupine and our own checkers", () => {
  test.each<{ name: string; held: readonly Held[]; exclusion?: boolean; see: readonly string[] }>([
    { name: "nothing where nothing is", held: [first, second], see: [] },
    { name: "two holders", held: [first, { ...second, fromMs: 800 }], see: ["lock"] },
    {
      name: "nothing in two holders where clocks jumped",
      held: [first, { ...second, fromMs: 800 }],
      exclusion: false,
      see: [],
    },
    {
      name: "a token that goes backwards",
      held: [{ ...first, token: 30n }, second],
      exclusion: false,
      see: ["lock", "resource"],
    },
    {
      name: "a stale write that was taken",
      held: [{ ...first, writesAgainMs: 1_100 }, second],
      see: ["resource"],
    },
  ])("see $name", async ({ held, exclusion = true, see }) => {
    const folder = mkdtempSync(join(tmpdir(), "quorum-lock-porcupine-"));
    try {
      const files = held.map((each, index) => {
        const client = `c${index}`;
        const path = join(folder, `${client}.jsonl`);
        // A kill truncated the last line.
        writeFileSync(
          path,
          `${linesOf(each, client)
            .map((line) => JSON.stringify(line))
            .join("\n")}\n{"kind":"wr`,
        );
        return { client, path, endedMs: 5_000 };
      });
      const writes = held.flatMap((each) => writesMs(each).map((atMs) => ({ token: each.token, atMs })));
      const tokens = writes.sort((a, b) => a.atMs - b.atMs).map(({ token }) => token);
      const logs = [{ resource: "redis", key: "key", tokens }];
      const history = readHistory(files, { judged: { exclusion }, logs });
      writePhase(folder, history);

      expect([...new Set(violationsOf(history).map(({ checker }) => checker))]).toEqual(see);
      const reported = "missing" in porcupine ? [] : await porcupine(folder);
      expect(reported.map(({ what }) => CHECKER_OF[what.split(" ")[0] ?? ""]).sort()).toEqual(see);
    } finally {
      rmSync(folder, { recursive: true, force: true });
    }
  });
});

function writesMs({ fromMs, writesAgainMs }: Held): readonly number[] {
  return writesAgainMs === undefined ? [fromMs] : [fromMs, writesAgainMs];
}

function linesOf(held: Held, client: string): readonly Line[] {
  const { token, fromMs, untilMs } = held;
  const lease = `${client}/1`;
  const write = { kind: "write", lease, resource: "redis", outcome: "accepted" } as const;
  return [
    { kind: "attempt", atMs: fromMs - 5, lease, key: "key" },
    { kind: "acquired", atMs: fromMs, lease, token: `${token}`, validUntilMs: untilMs + 500 },
    ...writesMs(held).map((atMs) => ({ ...write, atMs, answeredMs: atMs + 1 })),
    { kind: "releasing", atMs: untilMs, lease },
  ];
}
