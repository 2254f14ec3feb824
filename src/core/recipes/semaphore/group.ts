/**
 * A group of exclusive locks, `name#unit-1` and so on. A holder of a semaphore or a reading process has any
 * one of them (`take-any.ts`), and a writer has all (`../read-write/`). A read/write lock has one more lock, the
 * gate, which keeps its readers and writers in order.
 */
import { AbortedError, LockHeldError } from "../../errors/errors.js";
import { isLock, type Call, type Engine, type SeenKey } from "../../locker/engine.js";
import { isWriter } from "../../protocol/owner.js";
import { trustedTtlMs } from "../../protocol/validity.js";

type Unit = "permit" | "slot";

/** What a read has shown, by key. */
export type Seen = ReadonlyMap<string, SeenKey | undefined>;

/**
 * A dead waiter keeps the gate until it expires. But a vote only gets half of the TTL, so slow servers can't
 * grant a shorter one.
 */
const MAX_GATE_TTL_MS = 5_000;

export class Group {
  readonly engine: Engine;
  readonly name: string;
  readonly unit: Unit;
  readonly gate: string;
  readonly keys: readonly string[];
  /**
   * The keys, from the most to the least likely to be free. They start in random order, so that hosts don't
   * collide. A key moves to the back when it is asked for or seen held, and to the front when it is won.
   */
  readonly #byChance: string[] = [];

  constructor(engine: Engine, name: string, unit: Unit, count: number) {
    this.engine = engine;
    this.name = name;
    this.unit = unit;
    this.gate = `${name}#${unit}-gate`;
    this.keys = Array.from({ length: count }, (_, i) => permitKey(name, unit, i + 1));
    for (const [i, key] of this.keys.entries())
      this.#byChance.splice(Math.floor(engine.system.random() * (i + 1)), 0, key);
  }

  /** The keys that this locker doesn't hold, the most promising first. */
  notHeldHere(): readonly string[] {
    const heldKeys = this.engine.heldKeys();
    return this.#byChance.filter((key) => !heldKeys.has(key));
  }

  /** All keys in that order, with those of this locker last. */
  byChance(): readonly string[] {
    return [...new Set([...this.notHeldHere(), ...this.keys])];
  }

  /** Settles like the request for a key, and learns from it. */
  async ask<T>(key: string, request: Promise<T>): Promise<T> {
    this.#byChance.push(...this.#byChance.splice(this.#byChance.indexOf(key), 1));
    const granted = await request;
    this.#byChance.unshift(...this.#byChance.splice(this.#byChance.indexOf(key), 1));
    return granted;
  }

  /**
   * Reads all keys. Rejects with `CLOSED`. A writer at the gate counts as the holder of every slot. Where it
   * can only poll, readers would otherwise take each freed slot before it does.
   */
  async read(isPoll = false): Promise<Seen> {
    const { keys, gate, unit } = this;
    const all = await this.engine.readLocks(unit === "slot" ? [...keys, gate] : keys, isPoll);
    const atGate = all[keys.length];
    if (isLock(atGate) && isWriter(atGate.owner)) return new Map(keys.map((key) => [key, atGate]));

    const seen = new Map(keys.map((key, i) => [key, all[i]]));
    // This locker's own keys keep their places. Otherwise hosts would keep guessing each other's.
    const elsewhere = new Set(this.notHeldHere().filter((key) => isLock(seen.get(key))));
    for (const key of elsewhere) this.engine.onHeldElsewhere(key);
    this.#byChance.sort((a, b) => Number(elsewhere.has(a)) - Number(elsewhere.has(b)));
    return seen;
  }

  /** Runs `work` while holding the gate. */
  async behindGate<T>(call: Call, work: () => Promise<T>): Promise<T> {
    const gate = await forGate(call).take(this.gate);
    return work()
      .catch((error: unknown) => call.failAfter(gate.release(), error))
      .finally(() => void gate.release());
  }

  /** Throws a call's error under the name that the caller used. */
  restate({ wait, whole }: Call, error: unknown): never {
    const { name, unit, gate, keys, engine } = this;
    if (error instanceof AbortedError) throw new AbortedError(name, error.cause);
    if (!(error instanceof LockHeldError)) throw error;

    const { votes, retryAfterMs } = error;
    // A refusal may rest on a read alone.
    const attempts = Math.max(whole.earlierAttempts + 1, whole.lostAttempts);
    const data = { key: name, votes, attempts, waitedMs: wait.waitedMs(), retryAfterMs };
    // The gate's holder is another waiter, so it is not named.
    const holder = unit === "permit" || error.key === gate || wait.limitMs === 0 ? undefined : error.holder;
    if ((error.heldHere && error.key !== gate) || keys.every((key) => engine.hasLease(key)))
      throw new LockHeldError(data, { kind: "own-permits", unit, holder });
    throw new LockHeldError(
      data,
      unit === "permit" ? { kind: "no-permit" } : { kind: "another-owner", holder },
    );
  }
}

export function permitKey(name: string, unit: Unit, permit: number): string {
  return `${name}#${unit}-${permit}`;
}

/** The step in which a call asks for a gate. */
export function forGate(call: Call): Call {
  const { ttlMs } = call.options;
  return call.with({
    ttlMs: trustedTtlMs(Math.min(ttlMs, MAX_GATE_TTL_MS), call.engine.clockBounds),
    keepAlive: true,
    callKind: "internal",
  });
}

/**
 * Gives the concurrent callers of one locker and group the same state. It only exists while it has callers,
 * so dynamic names don't pile up.
 */
export function sharing<State>(
  create: (group: Group) => State,
): <T>(group: Group, use: (state: State) => Promise<T>) => Promise<T> {
  const byEngine = new WeakMap<Engine, Map<string, { readonly state: State; callers: number }>>();
  return async (group, use) => {
    const id = `${group.keys.length} ${group.gate}`;
    const entries = byEngine.get(group.engine) ?? new Map<string, { state: State; callers: number }>();
    const entry = entries.get(id) ?? { state: create(group), callers: 0 };
    byEngine.set(group.engine, entries.set(id, entry));
    entry.callers++;
    return use(entry.state).finally(() => --entry.callers === 0 && entries.delete(id));
  };
}
