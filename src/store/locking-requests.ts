/**
 * The requests of one session that may still lock a key in several steps: acquires and extensions without an answer.
 *
 * A release ends those of its key and owner. Otherwise a session that reads late would write a lock after the release,
 * and that lock would belong to nobody.
 *
 * A request that the store does in one step is not listed, since that would cost a busy client 3 %. If it needs more
 * steps, it looks whether its owner was released since.
 */

/** A late lock of an owner that was released before these is released again when the locker gets the answer. */
const RELEASES_KEPT = 1_024;

export interface LockingRequest {
  readonly key: string;
  readonly owner: string;
  /** True after the release. It may start no write any more. */
  isOver: boolean;
  /** Its last write. */
  writing: Promise<unknown> | undefined;
}

export class LockingRequests {
  readonly #byOwner = new Map<string, Set<LockingRequest>>();
  /** The last releases. Two arrays of strings cost less than one of objects. */
  readonly #releasedKeys: string[] = [];
  readonly #releasedOwners: string[] = [];
  releases = 0;

  /** Does a request in steps. `since`: the number of releases when it came. */
  async during<T>(
    { key, owner }: Pick<LockingRequest, "key" | "owner">,
    since: number,
    steps: (own: LockingRequest) => Promise<T>,
  ): Promise<T> {
    const isOver = this.#wasReleased(key, owner, since);
    const own: LockingRequest = { key, owner, isOver, writing: undefined };
    const ofOwner = this.#byOwner.get(owner) ?? new Set();
    this.#byOwner.set(owner, ofOwner.add(own));
    try {
      return await steps(own);
    } finally {
      ofOwner.delete(own);
      if (ofOwner.size === 0) this.#byOwner.delete(owner);
    }
  }

  #wasReleased(key: string, owner: string, since: number): boolean {
    for (let i = Math.max(since, this.releases - RELEASES_KEPT); i < this.releases; i++) {
      const at = i % RELEASES_KEPT;
      if (this.#releasedOwners[at] === owner && this.#releasedKeys[at] === key) return true;
    }
    return false;
  }

  /** Undefined if a release need not wait. Else resolves when the last writes were answered. */
  release(key: string, owner: string): Promise<unknown> | undefined {
    const at = this.releases++ % RELEASES_KEPT;
    this.#releasedKeys[at] = key;
    this.#releasedOwners[at] = owner;
    const ofOwner = this.#byOwner.get(owner);
    if (ofOwner === undefined) return undefined;
    let writes: Promise<unknown>[] | undefined;
    for (const each of ofOwner) {
      // An owner may have several keys.
      if (each.key !== key) continue;
      each.isOver = true;
      if (each.writing !== undefined) (writes ??= []).push(each.writing);
    }
    return writes && Promise.allSettled(writes);
  }
}
