/** Reference counting, so that lockers that use the same client share one connection or one pool. */
import { processRefs } from "../../core/runtime/process-refs.js";

/**
 * A share keeps the process alive. The sockets don't, so code that uses a store without a locker would exit
 * in mid-request.
 */
export interface Share<T> {
  readonly resource: T;
  /** Stops keeping the process alive. Idempotent. */
  unref(): void;
  /** Drops this reference, and closes the resource if it was the last one. Idempotent. */
  leave(): unknown;
}

export class SharedByClient<T> {
  readonly #all = new WeakMap<object, { readonly resource: T; users: number }>();

  /** Takes a reference to the client's resource. The first caller creates it with `make`. */
  join(client: object, make: () => T, close: (resource: T) => unknown): Share<T> {
    const shared = this.#all.get(client) ?? { resource: make(), users: 0 };
    shared.users++;
    this.#all.set(client, shared);

    processRefs.ref();
    let hasRef = true;
    const unref = (): void => {
      if (hasRef) processRefs.unref();
      hasRef = false;
    };

    let hasLeft = false;
    return {
      resource: shared.resource,
      unref,
      leave: () => {
        if (hasLeft) return undefined;
        hasLeft = true;
        unref();
        if (--shared.users > 0) return undefined;
        this.#all.delete(client);
        return close(shared.resource);
      },
    };
  }
}
