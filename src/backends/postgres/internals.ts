/** What the adapter uses of pg beyond its documented API. See docs/internals/adapters.md. */
import type { Socket } from "node:net";
import { requireMembers } from "../../core/errors/private-members.js";
import { fieldOf } from "../shared/field-of.js";
import type { OwnClient, PostgresLike, PostgresPoolLike } from "./client.js";

type ClientClass = new (config: object) => OwnClient;

/** Identifies a connection in a cancel request. */
interface CancelKey {
  /** The server's process id. A pooler reports a made-up one, or none. */
  readonly processID: number | null;
  readonly secretKey: number | null;
}

/**
 * Without these, an abandoned statement would keep its connection, and a stalled server would soon have none
 * left.
 */
const OWN_CLIENT_MEMBERS = {
  "connection.stream.destroy": "function",
  processID: "any",
  secretKey: "any",
} as const;

/** The class of its connections. Undefined for anything but a pg client. */
export function classOf(client: PostgresLike): ClientClass | undefined {
  if (typeof client?.query !== "function") return undefined;
  if ("totalCount" in client) requireMembers("pg", client, { options: "object", Client: "function" });

  const found = (isPool(client) ? Reflect.get(client, "Client") : client.constructor) as
    | ClientClass
    | undefined;
  // A native client's connection can't be destroyed while the server hangs. It lacks this method.
  return fieldOf(found, "prototype", "escapeIdentifier") === undefined ? undefined : found;
}

export function isPool(client: PostgresLike): client is PostgresPoolLike {
  return "options" in client && typeof client.options === "object" && client.options !== null;
}

/** Throws `MISSING_PACKAGE` unless {@link configOf} can read the settings of the user's client. */
export function checkUsersClient(client: PostgresLike): void {
  if (!isPool(client)) requireMembers("pg", client, { connectionParameters: "object" });
}

/** Throws `MISSING_PACKAGE`. */
export function checkOwnClient(sample: OwnClient): void {
  requireMembers("pg", sample, OWN_CLIENT_MEMBERS);
}

/** Passwords are not enumerable, so they are copied by name. */
export function configOf(client: PostgresLike): object {
  if (isPool(client)) {
    return { ...client.options, password: Reflect.get(client.options, "password") as unknown };
  }
  const inside = client as unknown as Readonly<Record<string, unknown>>;
  const { host, port, user, database, password, ssl, connectionParameters } = inside;
  const { sslnegotiation, options, application_name } = (connectionParameters ?? {}) as typeof inside;
  return { host, port, user, database, password, ssl, sslnegotiation, options, application_name };
}

/** A `Client`'s option `connectionTimeoutMillis`. */
export function connectionTimeoutOf(client: PostgresLike): unknown {
  return fieldOf(client, "_connectionTimeoutMillis");
}

/** pg replaces the stream when it starts TLS. */
export function streamOf(client: OwnClient): Socket {
  return fieldOf(client, "connection", "stream") as Socket;
}

export function cancelKeyOf(client: OwnClient): CancelKey {
  const { processID, secretKey } = client as OwnClient & CancelKey;
  return { processID, secretKey };
}

/** True if the client starts TLS without asking the server first. */
export function startsTlsDirectly(client: OwnClient): boolean {
  return fieldOf(client, "connectionParameters", "sslnegotiation") === "direct";
}
