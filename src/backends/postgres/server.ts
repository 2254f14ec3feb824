/** The server that the user's pg client leads to, and how the adapter creates its own clients for it. */
import { Socket } from "node:net";
import { InvalidOptionError } from "../../core/errors/errors.js";
import { FOLLOW_PRIMARY } from "../../core/errors/remedies.js";
import { fieldOf } from "../shared/field-of.js";
import { oldDriverError, wrongClientError } from "../shared/wrong-client-error.js";
import type { Sockets } from "../connection/sockets.js";
import { serverAt, serverAtPath } from "../../core/store/address.js";
import type { OwnClient, PostgresLike } from "./client.js";
import {
  checkOwnClient,
  checkUsersClient,
  classOf,
  configOf,
  connectionTimeoutOf,
  isPool,
  streamOf,
} from "./internals.js";

export interface Server {
  /** Creates an unconnected client, whose socket belongs to `sockets`. */
  readonly make: (settings: object, sockets: Sockets) => OwnClient;
  /**
   * Runs the pool's `onConnect` hook, if it has one. It may set the role that has the rights to our table.
   */
  readonly onConnect: (client: OwnClient) => unknown;
  readonly name: string;
  /** The user's setting in milliseconds. */
  readonly connectTimeout: () => unknown;
  /** For the backend's address. Undefined if the user supplies a `stream`, which may lead to any server. */
  readonly location: string | undefined;
  readonly database: string;
}

/**
 * Throws `INVALID_OPTION` for anything but a pg client, and `MISSING_PACKAGE` for a version that we can't
 * use.
 */
export function serverOf(client: PostgresLike): Server {
  const Client = classOf(client);
  if (Client === undefined) {
    throw wrongClientError("postgres", "a pg Pool or Client (pg-native is not supported)", client);
  }
  checkUsersClient(client);

  rejectSeveralHosts(configOf(client));

  // A `Client` replaces its password callback with the first result, so we hold on to the callback.
  const password: unknown = Reflect.get(client, "password");
  const passwordCallback = typeof password === "function" ? { password } : {};
  // The settings are read again for each connection, because the application may rotate the credentials.
  const create = (settings: object): OwnClient =>
    new Client({ ...configOf(client), ...passwordCallback, ...settings });

  // pg calls `stream` in the constructor, which might open a connection.
  const sample = create({ stream: undefined });
  checkOwnClient(sample);

  const { host, port, servername, database } = targetOf(sample);
  const location = host.startsWith("/")
    ? serverAtPath(`${host}/.s.PGSQL.${port}`)
    : serverAt({ host, port, servername });
  const hasStream = isPool(client) && Reflect.get(client.options, "stream") !== undefined;
  // Some forks of pg bring their own transport, such as a WebSocket.
  const usesTcp = !hasStream && streamOf(sample) instanceof Socket;
  // Before version 8.9, pg takes the function itself for the socket.
  if (usesTcp && !(streamOf(create({ stream: () => new Socket() })) instanceof Socket))
    throw oldDriverError("pg", "8.9");

  return {
    make(settings, sockets) {
      const made = create(usesTcp ? { ...settings, stream: () => new SocketIn(sockets) } : settings);
      if (hasStream && streamOf(made) instanceof Socket) sockets.add(streamOf(made));
      return made;
    },
    onConnect: (made) => (fieldOf(client, "options", "onConnect") as Server["onConnect"] | undefined)?.(made),
    name: `${host}:${port}/${database}`,
    connectTimeout: () => connectTimeoutOf(client),
    location: hasStream ? undefined : location,
    database,
  };
}

/** libpq tries each host of such a list in turn. pg would only report an invalid URL or an unknown host. */
function rejectSeveralHosts(config: object): void {
  const inUrl = /^\w+:\/\/(?:.*@)?([^/?]*)/s.exec(String(fieldOf(config, "connectionString")))?.[1];
  if (!String(inUrl ?? fieldOf(config, "host")).includes(",")) return;
  throw new InvalidOptionError(
    "postgres(client)",
    `a client with one host: ${FOLLOW_PRIMARY}`,
    "a list of hosts",
  );
}

/**
 * For pg's option `stream`. pg calls `connect(port, host)` or `connect(path)`, and has no option for the
 * lookup.
 */
class SocketIn extends Socket {
  readonly #sockets: Sockets;

  constructor(sockets: Sockets) {
    super();
    this.#sockets = sockets;
  }

  override connect(port: unknown, host?: unknown): this {
    const target = typeof host === "string" ? { port: Number(port), host } : { path: String(port) };
    return this.#sockets.open(target, this) as this;
  }
}

/**
 * pg itself ignores libpq's `connect_timeout` and `PGCONNECT_TIMEOUT`, but providers tell their users to set
 * them.
 */
function connectTimeoutOf(client: PostgresLike): unknown {
  const settings = isPool(client) ? client.options : {};
  const ms = fieldOf(settings, "connectionTimeoutMillis") || connectionTimeoutOf(client);
  const query = new URLSearchParams(/\?(.*)/s.exec(String(fieldOf(settings, "connectionString")))?.[1]);
  const seconds =
    query.get("connect_timeout") ?? fieldOf(settings, "connect_timeout") ?? process.env["PGCONNECT_TIMEOUT"];
  return ms || query.get("connectionTimeoutMillis") || 1_000 * Number(seconds);
}

/** Where a client connects, after pg has applied its URL, the environment and its defaults. */
function targetOf(client: OwnClient): {
  readonly host: string;
  readonly port: number;
  readonly servername: unknown;
  readonly database: string;
} {
  const read = (name: string): string => String(Reflect.get(client, name) ?? "");
  const servername = fieldOf(client, "ssl", "servername");
  return { host: read("host"), port: Number(read("port")), servername, database: read("database") };
}
