/** Finds out who holds a key, for the error of a refused acquire. */
import type { LockerCore } from "../core.js";
import type { BackendSession, KeyRecord } from "../../store/backend.js";
import { keyStatus, type KeySighting, type KeyStatus } from "../../protocol/key-status.js";
import { labelOf } from "../../protocol/owner.js";
import { grantedAtMs } from "../../protocol/token.js";
import type { Holder } from "../../errors/errors.js";
import { gather } from "./query.js";

/**
 * A refusal asks this long before the end of its wait, in milliseconds, or after half of a shorter one. The answer of a
 * distant server, or to a busy program, may miss the end. So it asks early, and again since the holder may change.
 */
const ASK_BEFORE_MS = { first: 5_000, last: 1_000 };

/** The holder for a refusal at the end of a wait, as far as it is known by then. */
export interface HolderInTime {
  known: Holder | undefined;
  end(): void;
}

/** The searches of one locker. All waiters that give up on a key at the same time share one. */
export class Holders {
  readonly #core: LockerCore;
  readonly #running = new Map<string, Promise<Holder | undefined>>();

  constructor(core: LockerCore) {
    this.#core = core;
  }

  /** The holder of a key. Undefined if no quorum shows one with a label. Never rejects. */
  find(key: string): Promise<Holder | undefined> {
    const running = this.#running.get(key);
    if (running !== undefined) return running;
    const found = this.#ask(key)
      .catch(() => undefined)
      .finally(() => this.#running.delete(key));
    this.#running.set(key, found);
    return found;
  }

  /** Asks in time for a refusal after `waitMs`. */
  inTime(key: string, waitMs: number): HolderInTime {
    const { system } = this.#core;
    const holder: HolderInTime = { known: undefined, end: () => system.cancelTimer(timer) };
    const ask = (): void => void this.find(key).then((found) => (holder.known = found ?? holder.known));
    const firstMs = Math.max(0, waitMs / 2, waitMs - ASK_BEFORE_MS.first);
    let timer = system.startTimer("watch", firstMs, () => {
      ask();
      timer = system.startTimer("watch", Math.max(0, waitMs - ASK_BEFORE_MS.last - firstMs), ask);
    });
    return holder;
  }

  async #ask(key: string): Promise<Holder | undefined> {
    const { state, owner = "", token } = await heldStatus(this.#core, key);
    // An orphan has an owner too, but nobody holds it.
    const label = state === "held" ? labelOf(owner) : undefined;
    if (label === undefined) return undefined;
    return { label, since: grantedAt(token, this.#core.system.wallMs()) };
  }
}

/** False only if a quorum has answered, and no server that answered has a lock. Rejects with `CLOSED`. */
export async function mayBeHeld(core: LockerCore, key: string): Promise<boolean> {
  return (await heldStatus(core, key)).state !== "free";
}

/** Resolves as soon as a quorum shows one owner, or when all backends answered. Rejects with `CLOSED`. */
function heldStatus(core: LockerCore, key: string): Promise<KeyStatus> {
  const inspect = (session: BackendSession): Promise<KeyRecord> => session.inspect(key);
  return gather(core, inspect, (answers) => {
    const seen = answers.map((answer) =>
      typeof answer === "object" ? sightingOf(answer, false) : ({ kind: "fault" } as const),
    );
    const status = keyStatus(seen, core.membership.quorum);
    return status.state === "held" || !answers.includes(undefined) ? status : undefined;
  });
}

/** About when a token was granted, as far as the clocks agree. */
export function grantedAt(token: bigint | undefined, wallMs: number): Date | undefined {
  const atMs = token === undefined ? undefined : grantedAtMs(token, wallMs);
  return atMs === undefined ? undefined : new Date(atMs);
}

/** `doubtful`: the backend may have forgotten a lock. */
export function sightingOf({ lock, counter }: KeyRecord, doubtful: boolean): KeySighting {
  return lock === undefined
    ? { kind: "free", counter, doubtful }
    : { kind: "locked", ...lock, counter, doubtful };
}
