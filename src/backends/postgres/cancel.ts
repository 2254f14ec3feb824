/**
 * PostgreSQL's cancel request, which pg has no public method for. See "Canceling Requests in Progress" in the
 * server's manual.
 */
import { isIP, type Socket } from "node:net";
import type { ConnectionOptions } from "node:tls";
import { reaches, type Sockets } from "../connection/sockets.js";
import type { OwnClient } from "./client.js";
import { cancelKeyOf, startsTlsDirectly, streamOf } from "./internals.js";

/** The codes with which a connection's first message begins. */
const CANCEL_REQUEST = 80_877_102;
const SSL_REQUEST = 80_877_103;

/**
 * Asks the server to cancel the running statement of `busy`. Closing the connection isn't enough: a server
 * that is waiting for a synchronous standby doesn't notice that its client has gone. A pooler only forwards
 * the request while the original connection is still open. `pg_cancel_backend` would wait behind the
 * statement in a full pooler.
 *
 * `unconnected` is a new client with the same settings, of which only the socket is used.
 */
export async function cancelStatement(
  busy: OwnClient,
  unconnected: OwnClient,
  sockets: Sockets,
): Promise<void> {
  const socket = await connect(unconnected, sockets);
  const { processID, secretKey } = cancelKeyOf(busy);
  socket.resume().write(messageOf(CANCEL_REQUEST, processID ?? 0, secretKey ?? 0));
  // The server answers by closing the connection.
  await new Promise((resolve) => socket.once("close", resolve));
}

/** Uses TLS if the client does. A proxy may route by the TLS name, and the request carries a secret. */
async function connect(client: OwnClient, sockets: Sockets): Promise<Socket> {
  const { host, port, ssl } = client;
  const stream = streamOf(client);
  if (host.startsWith("/")) stream.connect(`${host}/.s.PGSQL.${port}`);
  else stream.connect(port, host);
  await reaches(stream, "connect");
  if (!ssl) return stream;

  const isDirect = startsTlsDirectly(client);
  if (!isDirect) {
    stream.write(messageOf(SSL_REQUEST));
    // If the server has declined, the handshake fails.
    await reaches(stream, "data");
  }
  return reaches(sockets.secure(stream, tlsOptionsOf(client, isDirect)), "secureConnect");
}

/** The options with which pg starts TLS. The private key isn't enumerable. */
function tlsOptionsOf({ host, ssl }: OwnClient, isDirect: boolean): ConnectionOptions {
  return {
    host,
    ...(typeof ssl === "object" && { ...ssl, key: ssl.key }),
    ...(isIP(host) === 0 && { servername: host }),
    ...(isDirect && { ALPNProtocols: ["postgresql"] }),
  };
}

/** A message of 32-bit integers, preceded by its length. */
function messageOf(...words: readonly number[]): Buffer {
  const message = Buffer.alloc(4 * (1 + words.length));
  [message.length, ...words].forEach((word, i) => message.writeInt32BE(word, 4 * i));
  return message;
}
