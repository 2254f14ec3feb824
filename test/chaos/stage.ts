/** The setup for one phase: backends, client processes, and a proxy between each client and each backend. */
import { openSession } from "../../src/core/session/session.js";
import type { BackendSession } from "../../src/core/store/backend.js";
import type { Faketime } from "../../scripts/servers/faketime.mjs";
import type * as Options from "../../src/core/options/locker.js";
import { startTcpProxy, type TcpProxy } from "../support/servers/tcp-proxy.js";
import { waitUntil } from "../support/servers/wait-until.js";
import { startClient, type ClientProcess } from "./client-process.js";
import type { ClientTask, Plant } from "./client-task.js";
import type { ClientFile } from "./history.js";
import type { ChaosServer, Connected, Kind } from "./kind.js";
import { library } from "./library.js";
import type { Resources } from "./resources.js";

/** What a phase is made of. */
export interface StagePlan {
  readonly kinds: readonly Kind[];
  readonly quorum: number;
  readonly clients: number;
  readonly seed: number;
  /** Where histories go, with a name for this phase. */
  readonly folder: string;
  readonly keys: readonly string[];
  readonly faketime: Faketime | undefined;
  readonly plant: Plant | undefined;
  readonly resources: Resources;
  /** Clients begin with this many of the servers, and name them by their own addresses, without proxies. */
  readonly named?: number | undefined;
}

/** A backend with the links to it. */
export interface Seat {
  readonly index: number;
  readonly kind: Kind;
  readonly server: ChaosServer;
  /** Whether it has a membership, and is not retired. False when it does not answer. */
  isSetUp(): Promise<boolean>;
  votes(): Promise<boolean>;
}

export interface Stage {
  readonly seats: readonly Seat[];
  readonly quorum: number;
  /** By client, then by backend. */
  readonly links: readonly (readonly TcpProxy[])[];
  client(index: number): ClientProcess;
  readonly clients: number;
  /** Kills a client's process and starts another in its place. */
  replaceClient(index: number): Promise<void>;
  /** Has one client after the other name the first `named` servers. */
  deploy(named: number): Promise<void>;
  /** Ends the clients and says where their histories are. */
  endClients(): Promise<readonly ClientFile[]>;
  /** Stops everything that is left. */
  stop(): Promise<void>;
}

/** Short, so that many data losses fit into a run. A quarantine lasts slightly longer than this. */
export const MAX_VALIDITY_MS = 2_000;
const CLOCK_SKEW_MS = 100;
/** Each client reaches the servers through proxies of its own. */
const LIST_ID = "chaos";
const MAX_STATUS_MS = 500;
const USUAL = { ttlMs: { min: 400, max: MAX_VALIDITY_MS }, holdMs: 35 };
const LONG = { ttlMs: { min: MAX_VALIDITY_MS, max: MAX_VALIDITY_MS }, holdMs: 1_500 };
const IDLE_MS = 30;
const WAIT_MS = 5_000;
/** For phases that change the membership. */
export const MOVING = {
  ttlMs: { min: 1_500, max: 3_000 },
  holdMs: 100,
  idleMs: 300,
  waitMs: 15_000,
};

export async function startStage(plan: StagePlan): Promise<Stage> {
  const closing: (() => Promise<unknown> | void)[] = [];
  const stop = async (): Promise<void> => {
    for (const close of closing.splice(0).toReversed()) await close();
  };
  try {
    const servers = await startServers(plan, closing);
    const seats = await seatsOf(plan, servers, closing);
    const links = await linksOf(plan, servers, closing);
    const clients: ClientProcess[] = [];
    const ended: ClientFile[] = [];
    closing.push(() => Promise.all(clients.map((client) => client.kill())));
    let made = 0;
    let { named } = plan;
    const start = (index: number): Promise<ClientProcess> => {
      const name = `c${index}.${++made}`;
      const own = named === undefined ? (links[index] ?? []) : servers;
      return startClient(taskOf({ ...plan, named }, { index, name, made, links: own }));
    };
    clients.push(...(await Promise.all(links.map((_, index) => start(index)))));
    return {
      seats,
      quorum: plan.quorum,
      links,
      clients: clients.length,
      client: (index) => clients[index] as ClientProcess,
      async replaceClient(index) {
        const old = clients[index] as ClientProcess;
        await old.kill();
        ended.push(old.file());
        clients[index] = await start(index);
      },
      async deploy(next) {
        named = next;
        for (const client of clients) await client.deploy(next);
      },
      async endClients() {
        await Promise.all(clients.map((client) => client.end()));
        return [...ended, ...clients.map((client) => client.file())];
      },
      stop,
    };
  } catch (error) {
    await stop();
    throw error;
  }
}

type Closing = (() => Promise<unknown> | void)[];

async function startServers(
  { kinds, faketime }: StagePlan,
  closing: Closing,
): Promise<readonly ChaosServer[]> {
  const starts = await Promise.allSettled(
    kinds.map(async (kind) => {
      const server = await kind.start({ faketime });
      closing.push(() => server.stop());
      return server;
    }),
  );
  const failed = starts.find((each) => each.status === "rejected");
  if (failed !== undefined) throw failed.reason;
  return starts.flatMap((each) => (each.status === "fulfilled" ? [each.value] : []));
}

/** Their own sessions do not pass the proxies. */
async function seatsOf(
  plan: StagePlan,
  servers: readonly ChaosServer[],
  closing: Closing,
): Promise<readonly Seat[]> {
  const { resolveOptions } = await library<typeof Options>("core/options/locker.js");
  const connected: Connected[] = [];
  for (const [index, { port }] of servers.entries()) {
    const each = await (plan.kinds[index] as Kind).connect({ port, name: `backend-${index}` });
    closing.push(() => each.close());
    connected.push(each);
  }
  const options = {
    ...lockerOf(plan),
    backends: connected.map(({ backend }) => backend),
    ...(plan.plant === "restart-guard-off" ? { restartGuard: "off" as const } : {}),
  };
  const { deployment } = resolveOptions(options);
  return servers.map((server, index): Seat => {
    let session: BackendSession | undefined;
    const ask = <T>(request: (session: BackendSession) => Promise<T>): Promise<T | undefined> => {
      session ??= openSession((connected[index] as Connected).backend, deployment);
      return Promise.race([
        request(session).catch(() => undefined),
        new Promise<undefined>((resolve) => setTimeout(resolve, MAX_STATUS_MS, undefined)),
      ]);
    };
    return {
      index,
      kind: plan.kinds[index] as Kind,
      server,
      isSetUp: async () =>
        (await ask((each) => each.readMembership({ readOnly: true })))?.membership?.isRetired === false,
      votes: async () => (await ask((each) => each.peek()))?.kind === "in-service",
    };
  });
}

async function linksOf(
  plan: StagePlan,
  servers: readonly ChaosServer[],
  closing: Closing,
): Promise<readonly (readonly TcpProxy[])[]> {
  const links: TcpProxy[][] = [];
  for (let client = 0; client < plan.clients; client++) {
    const own: TcpProxy[] = [];
    for (const { port } of servers) {
      const proxy = await startTcpProxy({ targetPort: port });
      closing.push(() => proxy.close());
      own.push(proxy);
    }
    links.push(own);
  }
  return links;
}

function lockerOf({ quorum, named }: StagePlan): ClientTask["locker"] {
  return named === undefined
    ? {
        listId: LIST_ID,
        quorum,
        maxValidityMs: MAX_VALIDITY_MS,
        clockSkewMs: CLOCK_SKEW_MS,
        maxRetryDelayMs: 60,
      }
    : { maxValidityMs: MOVING.ttlMs.max };
}

function taskOf(
  plan: StagePlan,
  of: {
    readonly index: number;
    readonly name: string;
    readonly made: number;
    readonly links: readonly { readonly port: number }[];
  },
): Omit<ClientTask, "control"> {
  const { resources } = plan;
  return {
    name: of.name,
    index: of.index,
    seed: plan.seed + 1_000 * of.made,
    history: `${plan.folder}/${of.name}.jsonl`,
    links: of.links.map(({ port }, index) => ({
      kind: (plan.kinds[index] as Kind).name,
      name: `backend-${index}`,
      port,
    })),
    locker: lockerOf(plan),
    keys: plan.keys,
    // This planted bug shows only if a lock is held for longer than the server needs to return.
    ...(plan.plant === "restart-guard-off" ? LONG : USUAL),
    idleMs: IDLE_MS,
    waitMs: WAIT_MS,
    named: plan.named,
    ...(plan.named === undefined ? {} : MOVING),
    resources: { postgresUrl: resources.postgresUrl, redisPort: resources.redisPort },
    plant: plan.plant,
  };
}

const MAX_IN_SERVICE_MS = 20_000;

/** Resolves when every backend is in service: the clients have started the deployment. */
export async function untilInService(seats: readonly Seat[]): Promise<void> {
  await waitUntil({ what: "every backend in service", timeoutMs: MAX_IN_SERVICE_MS }, async () =>
    (await Promise.all(seats.map((seat) => seat.votes()))).every(Boolean),
  );
}
