/**
 * DNS lookups that can't starve the application's. A lookup can't be cancelled, and Node runs only two at a
 * time. If every dial to a name that doesn't resolve started its own, all other lookups in the process would
 * queue behind them.
 */
import dns, { type LookupAddress, type LookupOptions } from "node:dns";
import type { LookupFunction } from "node:net";
import { callbackify } from "node:util";
import { realTime } from "../../core/runtime/real-time.js";

export type Resolve = (host: string, options: LookupOptions) => Promise<readonly LookupAddress[]>;

/** A lookup that fails after this long has timed out. A name server that denies a name is much faster. */
const TIMED_OUT_MS = 1_000;

const inFlight = new Map<string, Promise<readonly LookupAddress[]>>();
/** For each lookup, functions that tell whether its callers still want the result. */
const callers = new Map<string, Set<() => boolean>>();
/** The names whose last lookup timed out. */
const silentNames = new Set<string>();
/** Settles when the latest lookup of a silent name has. */
let silentQueue: Promise<unknown> = Promise.resolve();

/**
 * Like `dns.lookup` with `all: true`, but joins a lookup of the same name that is in flight. Nothing is
 * cached.
 */
export function sharedLookup(
  host: string,
  options: LookupOptions,
  isWanted: () => boolean,
): ReturnType<Resolve> {
  const id = idOf(host, options);
  waitingFor(id).add(isWanted);

  let lookup = inFlight.get(id);
  if (lookup === undefined) {
    const start = (): ReturnType<Resolve> => lookUpIfWanted(id, host, options);
    // Silent names take turns. Otherwise two of them would occupy both threads for as long as they stay
    // silent.
    const isSilent = silentNames.has(host);
    lookup = (isSilent ? silentQueue.then(start) : start()).finally(() => {
      inFlight.delete(id);
      callers.delete(id);
    });
    // The error goes to the callers.
    if (isSilent) silentQueue = lookup.catch(() => undefined);
    inFlight.set(id, lookup);
  }
  return lookup;
}

/** True if a lookup of the name is in flight, or the last one has timed out. */
export function mayBeSilent(host: string): boolean {
  return silentNames.has(host) || inFlight.has(idOf(host, {}));
}

function idOf(host: string, { family = 0 }: LookupOptions): string {
  return `${host} ${family}`;
}

function waitingFor(id: string): Set<() => boolean> {
  const waiting = callers.get(id) ?? new Set();
  callers.set(id, waiting);
  return waiting;
}

/**
 * A lookup that was queued must not start after its locker has closed, since it would keep the process alive.
 */
function lookUpIfWanted(id: string, host: string, options: LookupOptions): ReturnType<Resolve> {
  if (![...waitingFor(id)].some((isWanted) => isWanted())) return Promise.resolve([]);

  const startedAt = realTime.monotonicMs();
  return new Promise((resolve, reject) => {
    dns.lookup(host, { ...options, all: true }, (error, addresses) => {
      if (error !== null && realTime.monotonicMs() - startedAt >= TIMED_OUT_MS) silentNames.add(host);
      else silentNames.delete(host);

      if (error === null) resolve(addresses);
      else reject(error);
    });
  });
}

/** Gives `resolve` the signature of the `lookup` option of `net.connect`. */
export function asLookupOption(resolve: Resolve): LookupFunction {
  const lookUp = callbackify(resolve);
  return (host, options, done) => {
    lookUp(host, options, (error, addresses) => {
      if (error) return done(error, []);
      const [first] = addresses;
      // Nobody wanted the result, so the socket has been closed.
      if (first === undefined) return;
      if (options.all === true) done(null, [...addresses]);
      else done(null, first.address, first.family);
    });
  };
}
