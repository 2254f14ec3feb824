/**
 * What the membership rules promise to clients with identical endpoint lists, as questions about one state.
 */
import { expect, test } from "vitest";
import { quorumOf } from "../../src/core/protocol/membership.js";
import { majority } from "../../src/core/protocol/quorum.js";
import { search, type Bounds } from "./search.js";
import { newClient, serverIndex, storedOn, Turn, type Client, type Server, type World } from "./world.js";

export function hasTwoHolders({ clients }: World): boolean {
  return clients.every(({ holdsLock }) => holdsLock);
}

/**
 * A client that has joined needs only a quorum of its own deployment and a majority of its list, whatever the
 * others store.
 */
function stopsRunningClient(world: World): boolean {
  return world.clients.some((client) => {
    const quorum = client.joined === undefined ? undefined : healthyQuorum(world, client, client.joined);
    return quorum !== undefined && !wins(world, client, quorum);
  });
}

/** A new process that lists exactly the members, by any addresses, needs only a quorum of them. */
function stopsNewProcess(world: World): boolean {
  return world.clients.some(({ list }) => {
    const client = newClient("new", list);
    return world.servers.some((server) => {
      const stored = storedOn(server);
      if (stored?.ids.join("").toUpperCase() !== list.toUpperCase()) return false;
      const quorum = healthyQuorum(world, client, stored.deploymentId);
      return quorum !== undefined && !wins(world, client, quorum);
    });
  });
}

/**
 * The positions of a bare quorum of the deployment that is in service; undefined if there is none, or the
 * lock is taken.
 */
function healthyQuorum(world: World, { list }: Client, deployment: string): readonly number[] | undefined {
  if (world.clients.some(({ holdsLock }) => holdsLock)) return undefined;

  const servers = list.split("").map((_, position) => world.servers[serverIndex(list, position)] as Server);
  const healthy = servers.flatMap((server, position) => {
    const stored = storedOn(server);
    return stored?.deploymentId === deployment && !server.isQuarantined
      ? [{ position, id: stored.self, quorum: quorumOf(stored) }]
      : [];
  });
  // Of two servers with one id, only one votes.
  if (new Set(healthy.map(({ id }) => id)).size < healthy.length) return undefined;
  const quorum = healthy[0]?.quorum ?? Infinity;
  if (healthy.length < quorum) return undefined;

  const members = healthy.slice(0, quorum).map(({ position }) => position);
  const others = servers.flatMap((server, i) => (server.isQuarantined || members.includes(i) ? [] : [i]));
  const needed = Math.max(quorum, majority(list.length));
  return quorum + others.length < needed ? undefined : [...members, ...others].slice(0, needed);
}

function wins(world: World, client: Client, replying: readonly number[]): boolean {
  return new Turn(world, client, replying).acquire().client.holdsLock;
}

const PROMISES = {
  "two holders": hasTwoHolders,
  "a running client is stopped": stopsRunningClient,
  "a new process is stopped": stopsNewProcess,
};

/**
 * Registers one test for each of the bounds. A failure shows the promise, and a shortest history that breaks
 * it.
 */
export function itKeepsThePromises(all: readonly Bounds[]): void {
  test.for(all)("identical lists share one lock and need only a quorum: %j", (bounds) => {
    let broken: string | undefined;
    const { states, history } = search(bounds, (world) => {
      [broken] = Object.entries(PROMISES).find(([, isBroken]) => isBroken(world)) ?? [];
      return broken !== undefined;
    });

    expect({ broken, history }).toEqual({ broken: undefined, history: undefined });
    process.stdout.write(`figure: ${JSON.stringify(bounds)}: ${states} states\n`);
  });
}
