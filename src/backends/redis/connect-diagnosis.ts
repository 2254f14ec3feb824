/**
 * Finds out why a server closes new connections immediately. Redis sends the reason, such as "ERR max number of
 * clients reached", before the first command, but recent clients only report that the connection was closed.
 */
import { connect } from "node:net";
import { messageOf } from "../../errors/errors.js";
import type { RedisLike } from "./client.js";

const WAIT_MS = 300;
const VAGUE =
  /ETIMEDOUT|not connected within|EPIPE|ECONNRESET|connection (is )?closed|socket closed|isn't writeable|client is offline|command queue state|RESP type|reply type byte/i;

/** True if there is no error, or if it says no more than that the connection doesn't work. */
export function isVague(error: unknown): boolean {
  return error === undefined || VAGUE.test(messageOf(error));
}

/** OpenSSL's wording, which `errors/remedies.ts` recognizes. */
const NO_TLS = "wrong version number";
const WANTS_TLS = "it closes new connections immediately";

/**
 * Sends a PING over a raw socket, and resolves to the reason for the failure. Resolves to undefined if the server
 * responds normally or not at all. If it closes the connection without a reply, we try once more, because it may
 * just have crashed.
 */
export function diagnoseClosedConnection(client: RedisLike, isAgain = false): Promise<Error | undefined> {
  const { options, isCluster } = client;
  const { host, port, path, tls, sentinels } = options as Readonly<Record<string, string | undefined>>;
  if (isCluster || Array.isArray(sentinels)) return Promise.resolve(undefined);

  const isPlain = (tls ?? undefined) === undefined;
  return new Promise((resolve) => {
    const socket = connect(path ? { path } : { host: host ?? "localhost", port: Number(port ?? 6379) });
    const end = (words?: Error | Promise<Error | undefined>): void => {
      clearTimeout(timer);
      socket.removeAllListeners("close").destroy();
      resolve(words);
    };
    const timer = setTimeout(() => end(), WAIT_MS);
    socket.on("connect", () => socket.write("PING\r\n"));
    socket.on("data", (data) => end(isPlain ? meaningOf(data.toString("latin1")) : new Error(NO_TLS)));
    socket.on("error", (error) => {
      // A server that requires TLS may reset the connection, which "close" handles. Any other error is the reason.
      if (Reflect.get(error, "code") !== "ECONNRESET") end(error);
    });
    socket.on("close", () => {
      if (isPlain) end(isAgain ? new Error(WANTS_TLS) : diagnoseClosedConnection(client, true));
      else end();
    });
  });
}

function meaningOf(text: string): Error | undefined {
  const [line = ""] = text.split("\r\n", 1);
  if (line.startsWith("HTTP/")) return new Error("this address belongs to an HTTP server, not Redis");
  // NOAUTH is expected: this socket sends no password, but the real client may have one.
  if (!line.startsWith("-") || line.startsWith("-NOAUTH")) return undefined;
  return Object.assign(new Error(line.slice(1)), { name: "ReplyError" });
}
