/**
 * A quarantined backend accepts the lock of a lease that is still held. An adversary tries to turn that into
 * two holders: it wipes a backend right after a grant, blocks each holder's extensions to one backend, and
 * slows attempts down. It never succeeds with all rules in place, and soon does if any one is removed.
 */
import { expect, test } from "vitest";
import { dueRaises } from "../../../../../src/core/protocol/tally.js";
import { createDice, type Dice } from "../../../../simulation/kernel.js";
import { layTable, type Player, type Table, type TableOptions } from "../table.js";

const WORLDS = 1_000;
const STEPS = 60;
const BACKENDS = [1, 2, 3] as const;

/** One of two that want the lock. */
interface Contender {
  readonly deploymentId: string;
  /** Its extensions never arrive here. */
  readonly cutFrom: number;
  tries: number;
  player: Player | undefined;
  holds: boolean;
}

test("never makes two holders", async () => {
  expect(await firstOverlap({}, WORLDS)).toBeUndefined();
});

test.each(["age of a win", "age from the start", "wait before locks are restored"] as const)(
  "makes two holders within 1,000 worlds without the rule: %s",
  async (without) => {
    expect(await firstOverlap({ without }, 1_000)).toBeDefined();
  },
);

/** The first world with two valid leases; undefined if there is none. */
async function firstOverlap(options: TableOptions, worlds: number): Promise<number | undefined> {
  for (let seed = 1; seed <= worlds; seed++) if (await overlaps(createDice(seed), options)) return seed;
  return undefined;
}

async function overlaps(dice: Dice, options: TableOptions): Promise<boolean> {
  // With this much skew, all backends grant the proposed token, so no raise detects the data loss.
  const table = layTable({ ...options, restartGuard: "strict", clockSkewMs: 1_000 });
  for (const backend of BACKENDS) {
    const { identity } = await table.session(backend).status();
    await table.session(backend).endQuarantine(identity.incarnation);
  }
  const contenders = ["A", "B"].map((deploymentId): Contender => {
    return { deploymentId, cutFrom: dice.pick(BACKENDS), tries: 0, player: undefined, holds: false };
  });
  for (let step = 0; step < STEPS; step++) {
    table.pass(dice.pick([1, 1, 10, 50, 100, 200]));
    const [one, other] = dice.chance(0.5) ? contenders : contenders.toReversed();
    if (one === undefined || other === undefined) return false;
    if (isHolder(one)) {
      await extend(dice, one);
      if (dice.chance(0.5)) await wipeWhatItHas(table, other);
    } else await askForOne(table, dice, one);
    if (isHolder(one) && isHolder(other)) return true;
  }
  return false;
}

function isHolder({ holds, player }: Contender): boolean {
  return holds && player?.isValid() === true;
}

async function extend(dice: Dice, { player, cutFrom }: Contender): Promise<void> {
  player?.beginExtension();
  for (const backend of BACKENDS) {
    if (backend !== cutFrom && dice.chance(0.5)) await player?.extend(backend, true);
  }
  player?.extension();
}

/** Asks a backend that is free for its vote, as an attempt whose other requests are slow. */
async function askForOne(table: Table, dice: Dice, one: Contender): Promise<void> {
  const givesUp = one.player?.verdict() === "lost" && dice.chance(0.1);
  if (one.holds || givesUp || one.player?.isValid() !== true) {
    for (const backend of BACKENDS) await one.player?.release(backend);
    one.holds = false;
    one.player = table.attempt(`${one.deploymentId}${++one.tries}`);
  }
  const { player } = one;
  const backend = dice.pick(BACKENDS);
  if ((await table.ownerAt(backend)) !== undefined) return;
  await player.acquire(backend);
  for (const index of dueRaises(player.tally())) await player.raise(index + 1);
  one.holds = player.verdict() === "won";
}

async function wipeWhatItHas(table: Table, { player }: Contender): Promise<void> {
  for (const backend of BACKENDS) {
    if (player === undefined || (await table.ownerAt(backend)) !== player.owner) continue;
    table.restart(backend);
    await table.session(backend).status();
  }
}
