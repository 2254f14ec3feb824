/** What the adapter uses of mysql2 beyond its documented API. See docs/internals/adapters.md. */
import { changedMemberError, requireMembers } from "../../core/errors/private-members.js";
import { fieldOf } from "../shared/field-of.js";
import type { MysqlLike, OwnConnection } from "./client.js";

export type BorrowedConnection = OwnConnection & { release(): void };

type Done = (error: unknown) => void;

/** A pool has `getConnection`, and a connection has `connect`. */
export interface CoreClient extends Pick<OwnConnection, "query"> {
  readonly config: object;
  getConnection?(done: (error: unknown, connection: BorrowedConnection) => void): void;
  connect?(done: Done): void;
  end(done: Done): unknown;
  listenerCount(event: string): number;
}

export interface CoreConfig {
  readonly host: string;
  readonly port: number;
  readonly socketPath?: string;
  readonly database?: string;
  readonly ssl?: unknown;
  readonly stream?: unknown;
  readonly connectTimeout?: number;
  /** Set for a pool and for the connections that come from it. */
  readonly pool?: CoreClient;
}

export interface Unwrapped {
  /** The user's pool or connection, with callbacks. */
  readonly client: CoreClient;
  /** The client to copy. */
  readonly template: CoreClient;
  readonly config: CoreConfig;
}

interface ConnectionList {
  readonly length: number;
  get(index: number): OwnConnection;
}

/**
 * Parsed settings that aren't options, or that change the meaning of statements. All others are passed on,
 * because a new release may add one that secures the login, such as `serverPublicKey`.
 */
const DROPPED = new Set(
  [
    "clientFlags maxPacketSize charsetNumber pool queryFormat typeCast nestTables",
    "namedPlaceholders stringifyObjects multipleStatements infileStreamFactory",
  ].flatMap((names) => names.split(" ")),
);

/** Undefined for anything but a mysql2 client. Throws `MISSING_PACKAGE` for a version that we can't use. */
export function unwrap(client: MysqlLike): Unwrapped | undefined {
  const { pool, connection } = (client ?? {}) as { readonly pool?: unknown; readonly connection?: unknown };
  // A `mysql2/promise` client wraps the real one.
  const core = [pool, connection, client].find(isCoreClient);
  if (hasMethod(core, "getConnection")) return withConfigAt(core as CoreClient, "config.connectionConfig");
  if (hasMethod(core, "connect")) return withConfigAt(core as CoreClient, "config");
  return undefined;
}

function withConfigAt(client: CoreClient, path: string): Unwrapped {
  requireMembers("mysql2", client, { [`${path}.host`]: "string" });
  const config = fieldOf(client, ...path.split(".")) as CoreConfig;
  rejectOldVersion(config);

  // A pooled connection's class only works with its pool.
  const isPooled = hasMethod(client, "release");
  if (isPooled) requireMembers("mysql2", client, { "config.pool": "object" });
  const template = isPooled ? (config.pool as CoreClient) : client;
  if (template.getConnection) requireMembers("mysql2", template, { "_allConnections.get": "function" });
  return { client, template, config };
}

/** The packages mysql and mariadb have similar clients, but not both of these methods. */
function isCoreClient(client: unknown): boolean {
  return hasMethod(client, "execute") && hasMethod(client, "promise");
}

function hasMethod(client: unknown, name: string): boolean {
  return typeof fieldOf(client, name) === "function";
}

/** A client doesn't show its version, but its parsed settings have every option that its version knows. */
function rejectOldVersion(config: CoreConfig): void {
  // Version 1 can't take our flags. It lacks this option, and so does 2.0.
  requireMembers("mysql2", config, { authPlugins: "any" });

  // Version 2 ignores this option, and would accept a certificate for any host. A URL with TLS sets it.
  const isVersion2 = !("password2" in config);
  if (isVersion2 && fieldOf(config.ssl, "verifyIdentity") === true)
    throw changedMemberError("mysql2", "ssl.verifyIdentity");
}

/**
 * Does what `createPool(options)` or `createConnection(options)` does, with the classes of the user's own
 * copy of mysql2. In a workspace, an import could find none, or an older one that ignores a setting such as
 * `serverPublicKey` or `ssl.verifyIdentity`.
 */
export function anotherLike(theirs: CoreClient, options: object): CoreClient {
  const Client = theirs.constructor as new (parsed: { readonly config: object }) => CoreClient;
  const Config = theirs.config.constructor as new (options: object) => object;
  return new Client({ config: new Config(options) });
}

/** Read for each connection, because the password may be a getter. */
export function optionsOf(config: CoreConfig): object {
  const options = Object.entries({ ...config, password: fieldOf(config, "password") });
  return Object.fromEntries(options.filter(([name]) => !DROPPED.has(name)));
}

/** The parsed settings from which a pool makes its connections. */
export function connectionConfigOf(pool: { readonly config: object }): object {
  return Reflect.get(pool.config, "connectionConfig") as object;
}

/** A pool's connections, including those that are still logging in. Undefined for a single connection. */
export function connectionsOf(client: CoreClient): ConnectionList | undefined {
  return Reflect.get(client, "_allConnections") as ConnectionList | undefined;
}
