/** Ends a call to ioredis when its connection closes. node-redis does that by itself. */
import { NoReplyError } from "../shared/server-error.js";

/** A `Redis` or a `Cluster`. */
interface Ioredis {
  readonly status: string;
  readonly options: { readonly autoResendUnfulfilledCommands?: boolean; readonly retryStrategy?: unknown };
  on(event: "ready" | "close", listener: () => void): unknown;
  on(event: "+node", listener: (node: Ioredis) => void): unknown;
  nodes?(): readonly Ioredis[];
}

/**
 * The functions that reject a client's pending calls. They share one listener, because Node warns about more
 * than ten.
 */
type PendingCalls = Set<(error: Error) => void>;
const pendingByClient = new WeakMap<object, PendingCalls>();

/**
 * Settles like `reply`, or rejects when the client loses its connection. ioredis would leave the call pending
 * until it has reconnected, and with `autoResendUnfulfilledCommands: false` forever.
 */
export async function unlessDisconnected(client: object, reply: Promise<unknown>): Promise<unknown> {
  if (!("on" in client)) return reply;

  const pending = pendingByClient.get(client) ?? watch(client as Ioredis);
  return new Promise((resolve, reject) => {
    pending.add(reject);
    void Promise.resolve(reply)
      .then(resolve, reject)
      .finally(() => pending.delete(reject));
  });
}

function watch(client: Ioredis): PendingCalls {
  const pending: PendingCalls = new Set();
  pendingByClient.set(client, pending);
  const rejectAll = (): void => {
    for (const reject of pending) reject(new NoReplyError("the connection closed"));
    pending.clear();
  };
  onDisconnect(client, rejectAll);

  // A Cluster redirects the calls of a node that has closed, so they settle, and calls to other nodes needn't
  // fail. The exception is a node that reconnects by itself and then drops its calls.
  const watchNode = (node: Ioredis): void => {
    const { retryStrategy, autoResendUnfulfilledCommands } = node.options;
    if (typeof retryStrategy === "function" && !autoResendUnfulfilledCommands) onDisconnect(node, rejectAll);
  };
  client.nodes?.().forEach(watchNode);
  client.on("+node", watchNode);
  return pending;
}

/**
 * ioredis also emits "close" for each failed dial. Nothing was sent then, so calls can stay in its offline
 * queue.
 */
function onDisconnect(client: Ioredis, listener: () => void): void {
  let wasReady = client.status === "ready";
  client.on("ready", () => (wasReady = true));
  client.on("close", () => {
    if (wasReady) listener();
    wasReady = false;
  });
}
