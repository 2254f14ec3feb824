/** What the adapter uses of the mongodb package beyond its documented API. See docs/internals/adapters.md. */
import type { EventEmitter } from "node:events";
import type { Socket } from "node:net";
import { changedMemberError } from "../../core/errors/private-members.js";
import type { Link } from "../connection/link.js";
import { fieldOf } from "../shared/field-of.js";
import { oldDriverError, wrongClientError } from "../shared/wrong-client-error.js";
import type { MongodbLike } from "./client.js";

export interface OwnClient extends MongodbLike, EventEmitter {
  readonly options: Record<string, unknown>;
  readonly topology?: { close?(): void } | undefined;
  close(): Promise<void>;
}

type ClientClass = new (url: string) => OwnClient;
type ConnectionClass = new (socket: Socket, options: { readonly id?: unknown }) => DriverConnection;

interface DriverConnection {
  destroy(): void;
}

/** Throws `INVALID_OPTION` for anything but a `MongoClient`, and `MISSING_PACKAGE` for an old one. */
export function checkClient(client: unknown): void {
  if (!["connect", "db"].every((method) => typeof fieldOf(client, method) === "function"))
    throw wrongClientError("mongodb", "a MongoClient from the mongodb package", client);

  // Before 6.4, closing a client while its login fails causes an unhandled rejection, so a wrong password
  // would crash the process. Version 3 has no `hosts`, and the latest versions don't show their number here.
  const version = String(fieldOf(client, "options", "metadata", "driver", "version"));
  if (!Array.isArray(fieldOf(client, "options", "hosts")) || /^([45]|6\.[0-3])\./.test(version))
    throw oldDriverError("mongodb", "6.4");
}

/**
 * Throws `MISSING_PACKAGE` unless we can change the settings of a {@link blankClientLike}. Our own client
 * would otherwise lock on localhost.
 */
export function checkWritableOptions(template: MongodbLike): void {
  const sample = blankClientLike(template);
  Reflect.set(Object(writableOptionsOf(sample)), "hosts", []);
  if (fieldOf(sample, "options", "hosts", "length") !== 0) throw changedMemberError("mongodb", "options");
}

/** A new client of the same class, with default settings. */
export function blankClientLike(template: MongodbLike): OwnClient {
  return new (template.constructor as ClientClass)("mongodb://localhost");
}

/** Before version 6.11 of the driver, `options` is a frozen copy. */
export function writableOptionsOf(client: OwnClient): OwnClient["options"] {
  const key = Object.getOwnPropertySymbols(client).find(({ description }) => description === "options");
  return key === undefined ? client.options : (Reflect.get(client, key) as OwnClient["options"]);
}

/**
 * Gives the link the driver's sockets, and closes the spare ones after a burst. The driver's own
 * `maxIdleTimeMS` would close all of them, and the next lock would spend its time on a handshake.
 */
export function handSocketsTo(
  link: Link,
  client: OwnClient,
  { Connection, keptWhenQuiet }: { readonly Connection: ConnectionClass; readonly keptWhenQuiet: number },
): void {
  const pooled = new Set<DriverConnection>();
  link.whenQuiet(() => {
    for (const spare of [...pooled].slice(keptWhenQuiet)) spare.destroy();
  });

  writableOptionsOf(client)["connectionType"] = class extends Connection {
    constructor(socket: Socket, options: { readonly id?: unknown }) {
      super(link.sockets.add(socket), options);
      // The connections that monitor the servers have no number.
      if (typeof options.id !== "number") return;
      pooled.add(this);
      socket.once("close", () => pooled.delete(this));
    }
  };
}

/**
 * The public `close` is only the fallback, because it first waits for the server to end the client's
 * sessions.
 */
export function closeNow(client: OwnClient): void {
  if (typeof client.topology?.close === "function") return client.topology.close();
  // Nobody waits for this client any more, so there is nobody to tell.
  client.close().catch(() => undefined);
}

const connectionClasses = new WeakMap<ClientClass, Promise<ConnectionClass | undefined>>();

/**
 * The driver's option `connectionType` is our only way to its sockets, but the class to extend is not
 * exported. A pool has it, so we let a client try a Unix socket that can't exist. Undefined if the driver's
 * internals have changed. Locking then still works, but abandoned connections are closed instead of reset.
 */
export function connectionClassOf(template: MongodbLike): Promise<ConnectionClass | undefined> {
  const Client = template.constructor as ClientClass;
  const find = async (): Promise<ConnectionClass | undefined> => {
    const probe = new Client("mongodb://%2Fdev%2Fnull%2Fnone.sock");
    await new Promise((resolve) =>
      probe.once("serverHeartbeatFailed", resolve).connect().then(resolve, resolve),
    );
    const [server] = Array.from(Object(fieldOf(probe, "topology", "s", "servers")) as Map<string, unknown>);
    closeNow(probe);
    return fieldOf(server?.[1], "pool", "options", "connectionType") as ConnectionClass | undefined;
  };
  const found = connectionClasses.get(Client) ?? find();
  connectionClasses.set(Client, found);
  return found;
}
