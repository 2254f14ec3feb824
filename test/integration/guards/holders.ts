/**
 * Eight holders of one lock are paused at random, past the end of their lease, and then go on writing with
 * their old token. The test checks the order of the writes that the resource accepted.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { StaleTokenError } from "../../../src/core/errors/errors.js";
import type { CheckedLease } from "../../../src/guard/shared/lease.js";
import { seededRandom } from "../../../src/testing/random.js";

/** The points in a write where a holder may be paused. */
type Place = "before-guard" | "before-write" | "before-commit";

/**
 * One write to a guarded resource. It calls `pauseAt` at each point, and throws StaleTokenError when refused.
 */
export type Write = (lease: CheckedLease, pauseAt: (place: Place) => Promise<void>) => Promise<void>;

export interface Resource {
  /** Each holder has its own connection. */
  readonly writers: readonly Write[];
  /** The tokens of all accepted writes, in their order. */
  history(): Promise<readonly number[]>;
}

export interface Plan {
  readonly key: string;
  readonly writesEach: number;
  readonly pausesEach: number;
  readonly seed: number;
}

export interface Verdict {
  readonly accepted: number;
  readonly refused: number;
  readonly handOvers: number;
  /** Empty if no stale write was accepted and no current one was refused. */
  readonly violations: readonly string[];
}

const HOLDERS = 8;
const MAX_PAUSE_MS = 5;
const FIRST_TOKEN = 2 ** 53 - 1_000_000;

/** The full run uses QL_GUARD_WRITES=10000. */
export function planOf(key: string, writesEach: number): Plan {
  const full = Number(process.env["QL_GUARD_WRITES"] ?? 0);
  const seed = Number(process.env["QL_SEED"] ?? Date.now() % 1_000_000);
  return { key, writesEach: full > 0 ? full : writesEach, pausesEach: 50, seed };
}

export async function runHolders(resource: Resource, plan: Plan): Promise<Verdict> {
  const lock = createHandOver(plan.key);
  const violations: string[] = [];
  const tally = { accepted: 0, refused: 0 };
  const hold = async (write: Write, holder: number): Promise<void> => {
    const random = seededRandom(plan.seed * HOLDERS + holder);
    const pauses = new Map<number, Place>();
    while (pauses.size < Math.min(plan.pausesEach, plan.writesEach)) {
      pauses.set(
        Math.floor(random() * plan.writesEach),
        PLACES[Math.floor(random() * PLACES.length)] ?? "before-guard",
      );
    }
    let lease: CheckedLease | undefined;
    for (let i = 0; i < plan.writesEach; i++) {
      lease ??= await lock.acquire();
      const { token } = lease;
      const pauseAt = async (place: Place): Promise<void> => {
        if (pauses.get(i) !== place) return;
        pauses.delete(i);
        lock.expire(token);
        await sleep(random() * MAX_PAUSE_MS);
      };
      try {
        await write(lease, pauseAt);
        tally.accepted++;
        // Some holders release, so that there are also hand-overs without a pause.
        if (random() < 0.02) {
          lock.expire(token);
          lease = undefined;
        }
      } catch (error) {
        if (!(error instanceof StaleTokenError)) throw error;
        tally.refused++;
        const issued = error.highest > token && error.highest <= lock.issued();
        if (!issued || error.token !== token || error.key !== plan.key) {
          violations.push(`a current holder was refused: ${error.message}`);
        }
        // A wrong refusal is recorded and does not stop the test.
        lock.expire(token);
        lease = undefined;
      }
    }
    if (lease !== undefined) lock.expire(lease.token);
  };
  await Promise.all(resource.writers.map(hold));
  const history = await resource.history();
  for (const [i, token] of history.entries()) {
    const before = history[i - 1];
    if (before !== undefined && token < before)
      violations.push(`write ${i}: token ${token} was taken after ${before}`);
  }
  if (history.length !== tally.accepted) {
    violations.push(`${tally.accepted} writes were reported as taken, the resource has ${history.length}`);
  }
  return { ...tally, handOvers: lock.issued() - FIRST_TOKEN, violations };
}

const PLACES: readonly Place[] = ["before-guard", "before-write", "before-commit"];

interface HandOver {
  acquire(): Promise<CheckedLease>;
  /** Ends the lease, perhaps without the knowledge of its holder. */
  expire(token: number): void;
  issued(): number;
}

/** A simple lock with one holder at a time, and tokens above 2^53. */
function createHandOver(key: string): HandOver {
  let token = FIRST_TOKEN;
  let current: number | undefined;
  const waiting: ((lease: CheckedLease) => void)[] = [];
  const next = (): void => {
    if (current !== undefined) return;
    const first = waiting.shift();
    if (first === undefined) return;
    token += 1;
    current = token;
    first({ key, token });
  };
  return {
    acquire: () =>
      new Promise((resolve) => {
        waiting.push(resolve);
        next();
      }),
    expire(ended) {
      if (current !== ended) return;
      current = undefined;
      next();
    },
    issued: () => token,
  };
}

export const HOLDER_COUNT = HOLDERS;

/** Different keys that careless code may confuse. */
export const ODD_KEYS: readonly string[] = [
  "k",
  "k ",
  " k",
  "K",
  "ä",
  "a\u0308",
  "a",
  "A",
  "it's",
  'a "b" `c`',
  "'); DROP TABLE quorum_lock_marks; --",
  "back\\slash\\",
  "nul\u0000nul",
  "line\nbreak\r\t",
  "ключ 鍵 🔒",
  "%s $1 ? :x @y {z} }{",
  "{tag}rest",
  "{}",
  "100%",
  "%41",
  "x".repeat(512),
  `${"x".repeat(511)}y`,
  "🔒".repeat(128),
];
