/** What a client does beside single locks: several keys, a semaphore, readers and writers, a leader. */
import type { Locker } from "../../src/index.js";
import type { Line } from "./history.js";

/** What the client process gives a recipe to work with. */
export interface Tools {
  locker(): Locker;
  readonly keys: readonly string[];
  readonly waitMs: number;
  nowMs(): number;
  record(line: Line): void;
  /** The name of a new lease. */
  nextName(recipe: Recipe): string;
  /** A whole number below `count`. */
  draw(count: number): number;
  /** Takes a little time. */
  work(): Promise<void>;
}

export const RECIPES = ["several keys", "semaphore", "read", "write", "leader"] as const;
export type Recipe = (typeof RECIPES)[number];

interface Held {
  readonly key: string;
  readonly token: number;
  readonly signal: AbortSignal;
  readonly remainingMs: number;
}

const PERMITS = 2;

/** Each call uses a recipe once. */
export function recipesOf(tools: Tools): Readonly<Record<Recipe, () => Promise<unknown>>> {
  const { keys, waitMs, nowMs, record } = tools;
  const named = (recipe: string): string => `${keys[0]}-${recipe}`;

  /**
   * Works under a lease, and records it as any other. Extensions are not recorded, since the work is short.
   */
  async function workUnder(
    { key, token, signal, remainingMs }: Held,
    { recipe, attemptMs }: { readonly recipe: Recipe; readonly attemptMs: number },
  ): Promise<void> {
    const lease = tools.nextName(recipe);
    record({ kind: "attempt", atMs: attemptMs, lease, key });
    const atMs = nowMs();
    record({ kind: "acquired", atMs, lease, token: `${token}`, validUntilMs: atMs + remainingMs });
    const onAbort = (): void =>
      record({ kind: "signal", atMs: nowMs(), lease, reason: "signalled by a recipe" });
    signal.addEventListener("abort", onAbort, { once: true });
    await tools.work();
    signal.removeEventListener("abort", onAbort);
    record({ kind: "releasing", atMs: nowMs(), lease });
  }

  return {
    "several keys": () => {
      const of = { recipe: "several keys", attemptMs: nowMs() } as const;
      const first = tools.draw(keys.length);
      const wanted = [first, (first + 1) % keys.length].map((at) => keys[at] as string);
      return tools.locker().withLock(wanted, { waitMs }, async ({ tokens, signal, remainingMs }) => {
        await Promise.all(
          [...tokens].map(([key, token]) => workUnder({ key, token, signal, remainingMs }, of)),
        );
      });
    },
    semaphore: () => {
      const of = { recipe: "semaphore", attemptMs: nowMs() } as const;
      const semaphore = tools.locker().semaphore(named("semaphore"), { permits: PERMITS });
      return semaphore.withPermit({ waitMs }, (lease) => workUnder(lease, of));
    },
    read: () => {
      const key = named("read-write");
      return tools
        .locker()
        .readWriteLock(key)
        .withRead({ waitMs }, async ({ signal, remainingMs }) => {
          const fromMs = nowMs();
          let untilMs = fromMs + remainingMs;
          signal.addEventListener("abort", () => (untilMs = Math.min(untilMs, nowMs())), { once: true });
          await tools.work();
          record({ kind: "read", key, fromMs, atMs: Math.min(untilMs, nowMs()) });
        });
    },
    write: () => {
      const of = { recipe: "write", attemptMs: nowMs() } as const;
      const lock = tools.locker().readWriteLock(named("read-write"));
      return lock.withWrite({ waitMs }, (lease) => workUnder(lease, of));
    },
    leader: () => {
      const of = { recipe: "leader", attemptMs: nowMs() } as const;
      const signal = AbortSignal.timeout(waitMs);
      return tools.locker().runAsLeader(named("leader"), { signal }, (lease) => workUnder(lease, of));
    },
  };
}
