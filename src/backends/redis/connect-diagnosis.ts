/**
 * Why a server ends new connections at once. It says so before the first command, as in "ERR max number of clients
 * reached", and newer clients report only that the connection is closed.
 */
import { connect } from "node:net";
import { messageOf } from "../../errors/errors.js";
import type { RedisLike } from "./client.js";

const WAIT_MS = 300;
const VAGUE =
  /ETIMEDOUT|not connected within|EPIPE|ECONNRESET|connection (is )?closed|socket closed|isn't writeable|client is offline|command queue state|RESP type|reply type byte/i;

/** True without an error, and for one that tells only that the connection does not work. */
export function isVague(error: unknown): boolean {
  return error === undefined || VAGUE.test(messageOf(error));
}

/** The words of OpenSSL, for which there is an advice. */
const NO_TLS = "wrong version number";
const WANTS_TLS = "it ends new connections at once";

/**
 * Connects without the client, and listens. Resolves to undefined if the server answers as it should, or is silent.
 * One that ends the connection without a word is asked again, since it may have died at that moment.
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
      // A server that wants TLS may reset the connection. Any other error is the reason.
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
  if (line.startsWith("HTTP/")) return new Error("a web server answers there, not Redis");
  // This connection has no password, but the client may have one.
  if (!line.startsWith("-") || line.startsWith("-NOAUTH")) return undefined;
  return Object.assign(new Error(line.slice(1)), { name: "ReplyError" });
}
