/** The server that the user's mysql2 client leads to, and how the adapter logs in to it. */
import { Socket } from "node:net";
import type { Link } from "../connection/link.js";
import type { Sockets } from "../connection/sockets.js";
import { wrongClientError } from "../shared/wrong-client-error.js";
import { serverAt, serverAtPath } from "../../core/store/address.js";
import type { MysqlLike, OwnConnection } from "./client.js";
import {
  anotherLike,
  connectionsOf,
  optionsOf,
  unwrap,
  type BorrowedConnection,
  type CoreClient,
  type CoreConfig,
} from "./internals.js";

interface LoggedIn {
  readonly connection: OwnConnection;
  /** Closes the idle connection gracefully. */
  readonly end: () => Promise<unknown>;
}

export interface Server {
  /** Connects through the link's sockets and logs in. The connection is closed with the link. */
  readonly logIn: (link: Link) => Promise<LoggedIn>;
  readonly name: string;
  /** The user's setting in milliseconds. */
  readonly connectTimeout: () => unknown;
  /** For the backend's address. Undefined if the user supplies a `stream`, which may lead to any server. */
  readonly location: string | undefined;
  /** The connection's default database, or "" if it has none. */
  readonly database: string;
  /** The database that the user's connections are in. Undefined if nothing can have changed it. */
  readonly askForDatabase: () => Promise<string | undefined>;
}

const SAFE = {
  // The kept connection bounds the whole handshake.
  connectTimeout: 0,
  // So that `affectedRows` counts the rows that changed instead of those that matched.
  flags: ["-FOUND_ROWS"],
  charset: "UTF8MB4_UNICODE_CI",
};

/**
 * Throws `INVALID_OPTION` for anything but a mysql2 client, and `MISSING_PACKAGE` for a version that we can't
 * use.
 */
export function serverOf(given: MysqlLike): Server {
  const unwrapped = unwrap(given);
  if (unwrapped === undefined) throw wrongClientError("mysql", "a mysql2 pool or connection", given);

  const { client, template, config } = unwrapped;
  return {
    ...placeOf(config),
    logIn: (link) => logIn(template, config, link),
    askForDatabase: () => askForDatabase(client),
  };
}

/** A pool can only switch all of its connections in a listener. Without one, we leave the pool unopened. */
async function askForDatabase(client: CoreClient): Promise<string | undefined> {
  if (client.getConnection === undefined) return databaseOf(client);
  if (client.listenerCount("connection") + client.listenerCount("acquire") === 0) return undefined;

  const wasUnused = connectionsOf(client)?.length === 0;
  const connection = await new Promise<BorrowedConnection>((resolve, reject) => {
    client.getConnection?.((error, borrowed) => (error ? reject(error as Error) : resolve(borrowed)));
  });
  // An idle connection would keep a script alive that never uses its pool, and so never ends it.
  return databaseOf(connection).finally(() => (wasUnused ? connection.destroy() : connection.release()));
}

async function databaseOf(client: Pick<OwnConnection, "query">): Promise<string | undefined> {
  // The server may store the name in lower case.
  const statement = {
    sql: "SELECT LOWER(DATABASE())",
    rowsAsArray: true,
    nestTables: false,
    typeCast: false,
  };
  const rows = await new Promise((resolve, reject) => {
    client.query(statement, (error, result) => (error ? reject(error as Error) : resolve(result)));
  });
  return (rows as (Buffer | null)[][])[0]?.[0]?.toString();
}

function logIn(theirs: CoreClient, config: CoreConfig, link: Link): Promise<LoggedIn> {
  const { sockets } = link;

  const stream = (options: object): unknown => {
    const made = streamOf(config, { ...options, sockets });
    // The user's `stream` may not be a socket, so closing the link's sockets isn't enough.
    link.onClose(() => (made as { destroy?(): void }).destroy?.());
    return made;
  };
  return new Promise((resolve, reject) => {
    const own = anotherLike(theirs, { ...optionsOf(config), ...SAFE, stream });
    const end = (): Promise<unknown> => new Promise((ended) => own.end(ended));
    const done = (error: unknown): void => (error ? reject(error as Error) : resolve({ connection, end }));
    if (own.getConnection) own.getConnection(done);
    else own.connect?.(done);

    // A pool only hands out its connection after the login. Until then, a second error would crash the
    // process.
    const connection = connectionsOf(own)?.get(0) ?? (own as unknown as OwnConnection);
    connection.on("error", () => undefined);
    link.onClose(() => connection.destroy());
  });
}

/** A `stream` function gets `sockets` too. The one in `config/kinds/mysql.ts` opens its socket there. */
function streamOf(
  { stream, socketPath, host, port }: CoreConfig,
  options: { readonly sockets: Sockets },
): unknown {
  const { sockets } = options;
  if (!stream) return sockets.open(socketPath ? { path: socketPath } : { host, port });

  const made: unknown = typeof stream === "function" ? stream(options) : stream;
  return made instanceof Socket ? sockets.add(made) : made;
}

function placeOf(config: CoreConfig): Omit<Server, "logIn" | "askForDatabase"> {
  const { host, port, socketPath, database = "", stream } = config;
  const name = `${socketPath ?? `${host}:${port}`}/${database}`;
  const location = socketPath ? serverAtPath(socketPath) : serverAt({ host, port });
  const connectTimeout = (): unknown => config.connectTimeout;
  return { name, connectTimeout, location: stream === undefined ? location : undefined, database };
}
