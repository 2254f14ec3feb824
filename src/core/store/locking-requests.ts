/**
 * Tracks a session's acquires and extensions that are in flight, so that a release can cancel them.
 *
 * Such a request is a read followed by a write. Suppose an attempt times out and sends its release while the
 * acquire is still reading. The release finds nothing, the acquire then writes its lock, and that orphan blocks the
 * key for a whole TTL. So a release forbids further writes for its key and owner, and waits for those already sent.
 *
 * Fast-path requests aren't tracked, because that would cost a busy client 3%. If one falls back to a read and a
 * write, it checks the history of recent releases instead.
 */

/** If a release has dropped out of the history, the locker releases the late grant again when its reply arrives. */
const HISTORY_SIZE = 1_024;

export interface LockingRequest {
  readonly key: string;
  readonly owner: string;
  /** Once this is true, the request must not write a new lock. */
  isReleased: boolean;
  lastWrite: Promise<unknown> | undefined;
}

export class LockingRequests {
  readonly #byOwner = new Map<string, Set<LockingRequest>>();
  /** A ring buffer of the latest releases. Two arrays of strings are cheaper than one array of objects. */
  readonly #releasedKeys: string[] = [];
  readonly #releasedOwners: string[] = [];
  /** The number of releases so far. It serves as a logical clock. */
  releases = 0;

  /** Tracks a request while `steps` runs. `releasesAtStart` is the value of `releases` when the request arrived. */
  async track<T>(
    { key, owner }: Pick<LockingRequest, "key" | "owner">,
    releasesAtStart: number,
    steps: (request: LockingRequest) => Promise<T>,
  ): Promise<T> {
    const isReleased = this.#wasReleased(key, owner, releasesAtStart);
    const request: LockingRequest = { key, owner, isReleased, lastWrite: undefined };
    const ofOwner = this.#byOwner.get(owner) ?? new Set();
    this.#byOwner.set(owner, ofOwner.add(request));

    try {
      return await steps(request);
    } finally {
      ofOwner.delete(request);
      if (ofOwner.size === 0) this.#byOwner.delete(owner);
    }
  }

  #wasReleased(key: string, owner: string, releasesAtStart: number): boolean {
    for (let i = Math.max(releasesAtStart, this.releases - HISTORY_SIZE); i < this.releases; i++) {
      const at = i % HISTORY_SIZE;
      if (this.#releasedOwners[at] === owner && this.#releasedKeys[at] === key) return true;
    }
    return false;
  }

  /** Cancels the owner's requests for the key. Returns a promise if the release must wait for writes in flight. */
  release(key: string, owner: string): Promise<unknown> | undefined {
    const at = this.releases++ % HISTORY_SIZE;
    this.#releasedKeys[at] = key;
    this.#releasedOwners[at] = owner;
    const ofOwner = this.#byOwner.get(owner);
    if (ofOwner === undefined) return undefined;

    let writes: Promise<unknown>[] | undefined;
    for (const each of ofOwner) {
      // An owner may have several keys.
      if (each.key !== key) continue;
      each.isReleased = true;
      if (each.lastWrite !== undefined) (writes ??= []).push(each.lastWrite);
    }
    return writes && Promise.allSettled(writes);
  }
}
