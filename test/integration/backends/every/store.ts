/**
 * Describes a store, so that the suites in this folder can run on all of them. `../kinds/` has one file for
 * each kind in `src/config/kinds.ts`. A new store needs that file, and a sample in `../format/`.
 */
import { describe } from "vitest";
import type { ServerName } from "../../../../scripts/servers.mjs";
import type { Backend } from "../../../../src/core/store/backend.js";
import { KINDS } from "../../../../src/config/kinds.js";
import type { Expiries } from "../../../unit/testing/conformance/expiries.js";
import type { Kit } from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import type { RunningServer } from "../../../support/servers/running-server.js";
import { startServer } from "../../../support/servers/start-server.js";

export type After = Kit["after"];
/** What the suites need to know about a server. A file-based store only has a directory. */
export type Running = Pick<RunningServer, "port" | "url" | "dir" | "keepsData" | "restart" | "stop">;

export interface Address {
  readonly host: string;
  readonly port: number;
  /** The folder of the server. */
  readonly dir: string;
  /** The name of a table, a database or a prefix, with a metadata record of its own. */
  readonly place: string;
  /** In the client's own spelling. Default: the client's. */
  readonly connectTimeoutMs?: number | undefined;
}

/**
 * "deployment": `deployment.slow.test.ts`, `format.test.ts` and `options.slow.test.ts`, which need to run on only one
 * variant of each kind.
 */
export type List = "conformance" | "faults" | "waiting" | "recipes" | "example" | "deployment";

export type Part = "lock" | "counter" | "metadata";

export interface Store {
  /** Distinguishes stores of the same kind, for example by their client. */
  readonly variant?: string;
  /** Missing where there is nothing to install. */
  readonly server?: ServerName;
  readonly args?: readonly string[];
  /** Default: the `server`, as durable as it can be. */
  readonly start?: () => Promise<Running>;
  /** Which lists run in `test:slow`: all, or only "conformance". Default: none. The others run at night. */
  readonly runs?: "day" | "conformance by day";
  /** `npm test` runs the core of its conformance suite, and `conflicts.ts`. */
  readonly isCore?: boolean;
  /** Default: all lists. */
  readonly lists?: readonly List[];
  /** Creates a backend with a client that is configured as users would. */
  readonly connect: (address: Address, after: After) => Backend;
  /** Deletes a namespace and its metadata record. Default: restart the server without its data. */
  readonly wipe?: (server: Running, place: string) => Promise<unknown>;
  /**
   * For the comparison with the model. Missing if the tests can't see when the server will delete a record.
   */
  readonly expiries?: Omit<Expiries, "leftMs"> & {
    leftMs(address: Address, key: string): ReturnType<Expiries["leftMs"]>;
  };
  /** True if a restart starts a quarantine although the server has kept its data. */
  readonly distrustsRestarts?: true;
  /**
   * Makes the server evict a key's record, but not the metadata record. Missing if the store wouldn't notice
   * that.
   */
  readonly evict?: (server: Running, place: string, key: string) => Promise<unknown>;
  /**
   * Deletes one part of what is stored, as an expiry or an operator would. Only for parts that the server
   * keeps apart.
   */
  readonly deletes?: Partial<
    Record<Part, (server: Running, place: string, keys: readonly string[]) => Promise<unknown>>
  >;
  /** The lowest uptime that the server's own statistics allow. Only for a store that reports its uptime. */
  readonly uptimeAtLeastMs?: (server: Running) => Promise<number>;
  /** True if a swap compares its server with the origin of the read. */
  readonly comparesOrigin?: true;
  /** False for a store without a clock, which takes proposals as they are. */
  readonly clampsProposals?: boolean;
  /** False if wake-ups can't reach the client. Default: the backend's capability. */
  readonly wakes?: false;
  /** True if concurrent locks share requests that the tests can count. */
  readonly sharesRequests?: true;
  /** False for an example that has no batch methods, and whose server shares the test's event loop. */
  readonly takesLoad?: false;
  /** The number of cases at once. Default 12. */
  readonly atOnce?: number;

  /** False if the store has no client that could have one. Default true. */
  readonly hasConnectTimeout?: boolean;
  /** True if the driver connects once more after a refused dial, although it has been closed. */
  readonly repeatsRefusedDials?: true;
  /** False if requests in flight continue after `close()` until they time out. Default true. */
  readonly closesAtOnce?: boolean;
  /** For a further client or version of a store: the faults that depend on it. Default: all. */
  readonly only?: "the client" | "the server";
  /** Missing where a client has no password that the server could check. */
  readonly login?: (server: Running, after: After) => Promise<Login>;

  readonly example?: Example;
  /**
   * The backend that an application builds from a URL of the server, with default options. Needed for
   * "deployment".
   */
  readonly fromUrl?: (url: string, after: After) => Backend;
  /** Endings of the server's URL that people write, such as a database. Default: none. */
  readonly urlEndings?: readonly string[];
}

/** A user of the server with the first of the {@link PASSWORDS}, and clients that log in as this user. */
interface Login {
  readonly backends: readonly Backend[];
  /** With the user, but without a password. */
  readonly url: string;
  /** Makes the server accept only this password, and closes the user's connections. */
  readonly accept: (password: string) => Promise<unknown>;
  /** Gives another password to the clients. */
  readonly use: (password: string) => void;
}

/** These have the format that Consul requires for a token. */
export const PASSWORDS = ["aaaaaaaa-1111-2222-3333-444444444444", "bbbbbbbb-1111-2222-3333-444444444444"];

/** The adapter's example in examples/backends/. */
interface Example {
  /** Its imports beside this package. */
  readonly packages: readonly string[];
  /** Its addresses. Each is replaced by one of another server. */
  readonly addresses: RegExp;
  readonly servers: number;
  /** Default: `127.0.0.1:PORT`. */
  readonly addressOf?: (server: Running) => string;
  /** Creates a user with the documented permissions, and returns that user's address. */
  readonly leastRights?: (server: Running, statement: string) => Promise<string>;
}

export interface StoreOfKind extends Store {
  readonly kind: string;
}

const KINDS_WITH_STORES = KINDS.map(({ kind }) => kind).filter(
  (kind) => kind !== "noop" && kind !== "memory",
);

/** All stores, in the order of the docs. */
export function allStores(): Promise<readonly StoreOfKind[]> {
  return storesOf(KINDS_WITH_STORES);
}

/** Only those of QL_KIND, if that is set. Loading every driver takes seconds. */
export function chosenStores(): Promise<readonly StoreOfKind[]> {
  return storesOf(KINDS_WITH_STORES.filter((kind) => (process.env["QL_KIND"] ?? kind) === kind));
}

export async function storesOf(kinds: readonly string[]): Promise<readonly StoreOfKind[]> {
  const modules = await Promise.all(
    kinds.map((kind) => import(`../kinds/${kind}.ts`) as Promise<{ readonly stores: readonly Store[] }>),
  );
  return modules.flatMap(({ stores }, i) => stores.map((store) => ({ ...store, kind: kinds[i] ?? "" })));
}

/** Registers the tests of a list for a store, unless QL_KIND names another kind. */
export async function describeStore(store: StoreOfKind, list: List, define: () => void): Promise<void> {
  if (store.lists?.includes(list) === false) return;
  if ((process.env["QL_KIND"] ?? store.kind) !== store.kind) return;
  const title = `${store.kind}: ${list}${store.variant === undefined ? "" : `, ${store.variant}`}`;
  const { runs, server } = store;
  const runsInCi = runs === "day" || (runs === "conformance by day" && list === "conformance");
  if (server === undefined) describe(title, { tags: runsInCi ? [] : ["nightly"] }, define);
  else await describeWithServer(runsInCi ? server : { nightly: server }, title, define);
}

export function start({ start: own, server, args = [] }: Store): Promise<Running> {
  if (own !== undefined) return own();
  if (server === undefined) throw new Error("a store without a server needs `start`");
  return startServer(server, args.length > 0 ? { args } : {});
}

let made = 0;

/** A namespace that no other test uses. */
export function freshPlace(): string {
  return `place_${process.pid}_${++made}`;
}
