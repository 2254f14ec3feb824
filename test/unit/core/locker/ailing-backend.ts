/** A server that fails in the ways that real ones do, many of which leave some requests working. */
import { BackendError, type Backend } from "../../../../src/index.js";
import type { Store } from "../../../../src/core/store/store.js";
import type { Stage } from "./stage.js";

export const AILMENTS = ["dead", "hung", "hung on writes", "read-only", "full"] as const;
type Ailment = (typeof AILMENTS)[number];

const CODES = {
  dead: "BACKEND_NOT_CONNECTED",
  hung: "BACKEND_TIMEOUT",
  "hung on writes": "BACKEND_TIMEOUT",
  "read-only": "BACKEND_READONLY",
  full: "BACKEND_OUT_OF_MEMORY",
} as const;
/** An adapter gives up on a silent server after this long. */
const PATIENCE_MS = 1_000;

export interface AilingServer {
  ailment: Ailment | undefined;
  /** The key of each lock that it has granted. */
  readonly granted: string[];
}

/** Affects the clients that are created afterwards. */
export function makeAiling({ memoryBackends, time }: Stage, index: number): AilingServer {
  const backend = memoryBackends[index] as Backend;
  const { open, name } = backend;
  const server: AilingServer = { ailment: undefined, granted: [] };
  const fail = async (ailment: Ailment): Promise<never> => {
    if (CODES[ailment] === "BACKEND_TIMEOUT") await time.sleep(PATIENCE_MS);
    throw new BackendError(CODES[ailment], { backend: name, detail: `it is ${ailment}` });
  };

  const wrap = (store: Store<unknown>): Store<unknown> => ({
    ...store,
    fast: undefined,
    // As on etcd, leaving a wait queue resolves whether or not the server replies.
    wakeUps: store.wakeUps && { ...store.wakeUps, keepsTickets: true },
    read: (...args) =>
      server.ailment === "dead" || server.ailment === "hung" ? fail(server.ailment) : store.read(...args),
    write(writes, condition) {
      const [{ name: key, value: next }] = writes;
      const isGrant = next.lock !== undefined && next.lock.owner !== condition.seen.key?.value.lock?.owner;
      // Like Redis, a full server still extends and releases locks.
      if (server.ailment !== undefined && (server.ailment !== "full" || isGrant)) return fail(server.ailment);
      if (isGrant) server.granted.push(key);
      return store.write(writes, condition);
    },
  });
  Object.assign(backend, { open: (deployment) => wrap(open(deployment)) } satisfies Partial<Backend>);
  return server;
}
