/**
 * Deals with a callback that returns its work instead of finishing it, as `() => invoices.map(charge)` does.
 * If its lock were released then, another host would charge the same invoices. If its transaction were
 * committed then, it would keep a debit without the credits.
 */
import { types } from "node:util";
import { InvalidOptionError } from "../../errors/errors.js";
import { formatKey } from "../../errors/format.js";

/** Work that only starts when somebody asks for its result, which would be after the release. */
interface LazyWork {
  readonly what: string;
  readonly remedy: string;
}

type Collection = unknown[] | Set<unknown> | Map<unknown, unknown>;

const THENABLE: LazyWork = {
  what: "a collection of queries or other thenables",
  remedy: "Wrap it in Promise.all()",
};
const QUERY_BUILDER: LazyWork = {
  what: "a query that was never executed",
  remedy: "Call execute() on each query, and await it",
};
const OBSERVABLE: LazyWork = { what: "an Observable", remedy: "Wrap it in lastValueFrom()" };
const GENERATOR: LazyWork = { what: "a generator", remedy: "Iterate over it inside the callback" };
const GENERATOR_TAGS: readonly unknown[] = ["Generator", "AsyncGenerator", "Iterator Helper"];

/**
 * The work in a callback's result: the result itself, and the items of arrays, sets and maps at any depth.
 * The fields of other objects are left alone, so `{ done: promise }` passes a promise out of the lock.
 */
export class ReturnedWork {
  /** The promises that have been found, but that nothing waits for yet. */
  readonly #promises: Promise<unknown>[] = [];
  #seen: Set<object> | undefined;
  #lazy: LazyWork | undefined;
  /** The prototypes of objects that have turned out to be data. */
  readonly #ofData = new Set<unknown>();
  /** Comparing with this one first halves the time for rows of one class. */
  #ofLatestData: unknown;

  /** Undefined if the result is only data. */
  static in(result: unknown): ReturnedWork | undefined {
    if (!isObject(result)) return undefined;
    const work = new ReturnedWork();
    work.#search(result);
    return work.#promises.length > 0 || work.#lazy !== undefined ? work : undefined;
  }

  /**
   * Waits until all promises have settled, including any that they resolve to. Then rejects with the failure
   * that happened first, if any. Work that has yet to start counts as a failure with `INVALID_OPTION`.
   *
   * `onFailure` gets that failure at once, and should stop the other promises. Suppose a leader returns two
   * loops, and one of them fails. The other would otherwise run forever, and nobody would learn of the error.
   */
  async finish(key: string, onFailure: (error: unknown) => void): Promise<void> {
    let first: { readonly error: unknown } | undefined;
    const fail = (error: unknown): void => {
      if (first !== undefined) return;
      first = { error };
      onFailure(error);
    };

    // A promise gets its handler as soon as it is found. If it had to wait for a slower one, its rejection
    // would be unhandled in the meantime, and end the process.
    const settleFound = (): Promise<unknown> => {
      if (this.#lazy !== undefined && first === undefined) fail(lazyWorkError(key, this.#lazy));
      return Promise.all(this.#promises.splice(0).map(settle));
    };
    const settle = async (promise: Promise<unknown>): Promise<void> => {
      try {
        this.#search(await promise);
      } catch (error) {
        fail(error);
      }
      await settleFound();
    };

    await settleFound();
    if (first !== undefined) throw first.error;
  }

  /** Keeps the order of a collection, which decides between promises that have already rejected. */
  #search(root: unknown): void {
    if (!isObject(root)) return;
    if (!isCollection(root)) return this.#probe(root);

    const collections = [root];
    // The loop also visits the collections that it adds.
    for (const collection of collections) this.#searchItems(collection, collections);
  }

  /**
   * An item with the prototype of earlier data is only asked for `then`, which execa's subprocess has as its
   * own property. All probes on each of a million rows would take ten times as long as a loop over them.
   */
  #searchItems(collection: Collection, collections: Collection[]): void {
    let isFirst = true;
    let hasCollections = false;
    for (const item of collection.values()) {
      if (!isObject(item)) continue;
      if (!isFirst && !hasThen(item) && this.#isLikeData(Object.getPrototypeOf(item))) continue;
      isFirst = false;

      if (!isCollection(item)) {
        this.#probe(item);
        continue;
      }
      if (!hasCollections && !this.#isNew(collection)) return;
      hasCollections = true;
      collections.push(item);
    }
  }

  #isLikeData(prototype: unknown): boolean {
    return prototype === this.#ofLatestData || this.#ofData.has(prototype);
  }

  #probe(value: object): void {
    if (isNativePromise(value)) {
      if (this.#isNew(value)) this.#promises.push(value);
      return;
    }
    const lazy = lazyWorkOf(value);
    if (lazy === undefined) this.#ofData.add((this.#ofLatestData = Object.getPrototypeOf(value)));
    else this.#lazy ??= lazy;
  }

  /** A collection may contain itself. */
  #isNew(value: object): boolean {
    const seen = (this.#seen ??= new Set());
    return seen.size < seen.add(value).size;
  }
}

function isObject(value: unknown): value is object {
  return typeof value === "object" && value !== null;
}

function hasThen(value: object): boolean {
  try {
    return typeof (value as Partial<PromiseLike<unknown>>).then === "function";
  } catch {
    // A strict proxy throws on unknown properties, as in `lazyWorkOf`.
    return false;
  }
}

function isCollection(value: object): value is Collection {
  return Array.isArray(value) || types.isSet(value) || types.isMap(value);
}

/**
 * Only such a promise is known to be running, and safe to wait for. Drizzle runs its query on each call of
 * `then`, and so may a subclass with its own `then`. A promise from another realm, as under Jest, has that
 * realm's built-in method.
 */
function isNativePromise(value: object): value is Promise<unknown> {
  if (!types.isPromise(value)) return false;
  const then: unknown = Reflect.get(value, "then");
  return then === Reflect.get(Promise.prototype, "then") || String(then).includes("[native code]");
}

function lazyWorkOf(value: object): LazyWork | undefined {
  const hasMethod = (name: string): boolean => typeof Reflect.get(value, name) === "function";
  try {
    // Kysely's queries aren't thenable. `execute` alone proves nothing, since a connection has it too.
    const isQueryBuilder = hasMethod("toOperationNode") && hasMethod("execute");
    const isObservable = hasMethod("subscribe") && hasMethod("pipe");
    // Only an automatic mock is both, because it has every method.
    if (isQueryBuilder && isObservable) return undefined;

    if (hasMethod("then")) return THENABLE;
    if (isQueryBuilder) return QUERY_BUILDER;
    if (isObservable) return OBSERVABLE;
    return GENERATOR_TAGS.includes(Reflect.get(value, Symbol.toStringTag)) ? GENERATOR : undefined;
  } catch {
    // A strict proxy throws on unknown properties. That must not fail a callback that has succeeded.
    return undefined;
  }
}

function lazyWorkError(key: string, { what, remedy }: LazyWork): Error {
  const message = `the callback of ${formatKey(key)} returned ${what}, whose work would run without the lock or not at all. ${remedy}`;
  return new InvalidOptionError("callback", "a function that awaits its work", what, message);
}
