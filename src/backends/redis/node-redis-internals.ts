/** What the adapter uses of node-redis beyond its documented API. See docs/internals/adapters.md. */
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import type { Socket } from "node:net";
import { NEW_SOCKETS } from "../connection/sockets.js";

/** Since 5.12, node-redis publishes each command here before queueing it, with the client's database. */
const NEW_COMMANDS = "tracing:node-redis:command:start";

/**
 * Reports the socket of the client that `connect` connects. node-redis keeps its socket private, but creates
 * it before its `connect` returns.
 */
export function observingSocket<T>(connect: () => T, onSocket: (socket: Socket) => void): T {
  return observing(NEW_SOCKETS, connect, (message) => onSocket((message as { socket: Socket }).socket));
}

/** Reports the database that node-redis has selected for the command that `send` sends. It is private too. */
export function observingDatabase<T>(send: () => T, onDatabase: (database: string | undefined) => void): T {
  return observing(NEW_COMMANDS, send, (message) =>
    onDatabase((message as { database?: number }).database?.toString()),
  );
}

/**
 * Reports what `call` publishes on a diagnostics channel before it returns. No other code can run in between.
 */
function observing<T>(channel: string, call: () => T, onMessage: (message: unknown) => void): T {
  const messages: unknown[] = [];
  const listener = (message: unknown): void => void messages.push(message);
  subscribe(channel, listener);
  try {
    return call();
  } finally {
    unsubscribe(channel, listener);
    for (const message of messages) onMessage(message);
  }
}
