/**
 * A small world for the membership rules: a few servers, two clients that want the same lock, and passing
 * processes that bootstrap whichever servers they find empty.
 *
 * An acquire is one atomic step here, in which any subset of the servers replies in any order. Time passes in
 * two steps: the bootstrap pause and the quarantine. During both, a holder reaches all of its servers
 * (assumption A5). Reconfiguration and forced bootstraps are left to the TLA+ specification.
 */
import { endpointAt, initialView, isKnownSpare } from "../../src/core/protocol/membership-view.js";
import { isEnough, majority } from "../../src/core/protocol/quorum.js";
import {
  isVoter,
  formatMembership,
  parseMembership,
  afterInstall,
  quorumOf,
  type Membership,
} from "../../src/core/protocol/membership.js";
import { KnownView, type Status } from "./known-view.js";

/**
 * Servers are named A, B, C, after their first addresses. A list such as "AB" has these addresses, and "ab"
 * aliases.
 */
export type List = string;

export interface Server extends Status {
  readonly name: string;
  readonly restarts: number;
  readonly isQuarantined: boolean;
  readonly lockedBy: string | undefined;
}

export interface Client {
  readonly name: string;
  readonly list: List;
  readonly known: KnownView;
  readonly holdsLock: boolean;
  /**
   * The deployment in which it has won with a reply from every endpoint, for as long as it follows that one.
   */
  readonly joined: string | undefined;
}

export interface World {
  /** See `Bounds`. */
  readonly isHostile: boolean;
  readonly ignoresList: boolean;
  /** How many swaps and interrupted bootstraps there have been. */
  readonly swaps: number;
  readonly interruptions: number;
  /** In the order of their addresses. */
  readonly servers: readonly Server[];
  readonly clients: readonly Client[];
}

/**
 * The positions in a client's list that reply to one acquire, in the order of their replies. The others are
 * silent.
 */
export type Replies = readonly number[];

export function newServer(name: string, restarts = 0): Server {
  const hasRestarted = restarts > 0;
  return {
    name,
    restarts,
    membership: undefined,
    isPausing: hasRestarted,
    isQuarantined: hasRestarted,
    lockedBy: undefined,
  };
}

const initialViews = new Map<List, KnownView>();

export function newClient(name: string, list: List): Client {
  const known = initialViews.get(list) ?? KnownView.of(initialView(list.split("")));
  initialViews.set(list, known);
  return { name, list, known, holdsLock: false, joined: undefined };
}

function positionsOf({ list }: Client): readonly number[] {
  return list.split("").map((_, position) => position);
}

/** What one client does in one step. It works on copies, and {@link Turn.world} is the result. */
export class Turn {
  readonly #before: World;
  readonly #servers: Server[];
  readonly #positions: readonly number[];
  readonly #replying: Replies;
  #client: Client;

  constructor(world: World, client: Client, replying: Replies = positionsOf(client)) {
    this.#before = world;
    this.#servers = [...world.servers];
    this.#client = client;
    this.#positions = positionsOf(client);
    this.#replying = replying;
  }

  get client(): Client {
    const { known, joined } = this.#client;
    return {
      ...this.#client,
      known: known.aged(),
      joined: known.view.membership?.deploymentId === joined ? joined : undefined,
    };
  }

  get world(): World {
    const { client } = this;
    const clients = this.#before.clients.map((each) => (each.name === client.name ? client : each));
    return { ...this.#before, servers: this.#servers, clients };
  }

  /**
   * Asks the servers, repairs them, and bootstraps them if all are empty. That is all a passing process does.
   */
  connect(): this {
    this.#askAndRepair();

    const isAllEmpty = this.#replying.length === this.#client.list.length && this.#membership() === undefined;
    if (isAllEmpty && this.#positions.every((each) => this.#isUnused(each))) {
      this.#bootstrap();
      this.#askAndRepair();
    }
    return this;
  }

  /** Finds all servers unused, and dies after writing the initial membership to some of them. */
  interruptBootstrap(reached: readonly number[]): this {
    if (this.#positions.every((each) => this.#isUnused(each))) this.#bootstrap(reached);
    return this;
  }

  acquire(): this {
    this.connect();
    const membership = this.#membership();
    if (membership === undefined || !this.#client.known.mayLock) return this;

    // Rule 5: a lock on a reclaimed member counts, although that member is quarantined and has no vote.
    const isHeldElsewhere = this.#replying.some(
      (each) => !this.#isKnownSpare(each) && this.#serverAt(each).isQuarantined && !this.#isFree(each),
    );
    const granting = this.#replying.filter(
      (each) => !this.#serverAt(each).isQuarantined && this.#isFree(each),
    );
    if (isHeldElsewhere || !this.#areEnough(granting)) return this;

    for (const each of granting) this.#change(each, { lockedBy: this.#client.name });
    const hasHeardAll = this.#replying.length === this.#client.list.length;
    const joined = hasHeardAll ? membership.deploymentId : this.#client.joined;
    this.#client = { ...this.#client, holdsLock: true, joined };
    return this;
  }

  /** The heartbeat of a holder. */
  heartbeat(): this {
    this.#askAndRepair();
    return this;
  }

  /** A holder keeps its lease if a quorum still has its lock or restores it. Otherwise the lease expires. */
  extend(): this {
    this.heartbeat();
    const storing = this.#replying.filter((each) => this.#isFree(each));
    if (!this.#areEnough(storing)) return this.release();

    for (const each of storing) this.#change(each, { lockedBy: this.#client.name });
    return this;
  }

  release(): this {
    for (const each of this.#positions) {
      if (this.#serverAt(each).lockedBy === this.#client.name) this.#change(each, { lockedBy: undefined });
    }
    this.#client = { ...this.#client, holdsLock: false };
    return this;
  }

  /** Repeats rounds of requests until one changes nothing, as the attempts of one acquire do. */
  #askAndRepair(): void {
    const { holdsLock } = this.#client;
    const replying = this.#replying;
    for (let isChanged = true; isChanged;) {
      const before = this.#client.known;

      let known = before;
      for (const each of replying) known = known.afterReply(each, this.#serverAt(each), holdsLock);
      // Failures only matter between twins, so recording others would just multiply the states.
      const silent = known.isTwin.includes(true)
        ? this.#positions.filter((each) => !replying.includes(each))
        : [];
      for (const each of silent) known = known.afterFailure(each, holdsLock);
      this.#client = { ...this.#client, known };

      const installed = replying.filter((each) => this.#install(each));
      isChanged = installed.length > 0 || known !== before;
    }
  }

  /** Returns whether the server has changed. */
  #install(position: number): boolean {
    const { known, holdsLock } = this.#client;
    const server = this.#serverAt(position);
    const text = known.toInstall(position, holdsLock, !server.isQuarantined);
    if (text === undefined) return false;

    const { membership, isReclaimed } = afterInstall(server.membership, text, known.leftoverAt(position));
    this.#change(position, {
      membership,
      isPausing: false,
      isQuarantined: server.isQuarantined || isReclaimed,
    });
    return membership !== server.membership;
  }

  #bootstrap(reached = this.#positions): void {
    const ids = this.#client.list.split("");
    // As in the locker, the id of a deployment follows from the incarnations of its servers.
    const deploymentId = this.#positions
      .map((each) => `${this.#serverAt(each).name}${this.#serverAt(each).restarts}`)
      .join("");
    const membership = {
      deploymentId,
      version: reached.length === ids.length ? 2 : 1,
      changeId: "0",
      ids,
      quorum: majority(ids.length),
      previous: [],
      addresses: {},
    };
    // The startup wait.
    const isQuarantined =
      this.#before.isHostile && this.#positions.some((each) => this.#serverAt(each).isQuarantined);
    for (const position of reached) {
      const self = ids[position] as string;
      this.#change(position, { membership: formatMembership({ ...membership, self }), isQuarantined });
    }
  }

  #areEnough(locked: readonly number[]): boolean {
    const voters = this.#voters();
    const isSpare = this.#positions.map((each) => !voters.includes(each));
    const listMajority = this.#before.ignoresList ? 0 : majority(isSpare.length);
    const rule = { quorum: this.#quorum(), listMajority, isSpare };
    return isEnough(rule, this.#positions, (each) => locked.includes(each));
  }

  #membership(): Membership | undefined {
    return this.#client.known.view.membership;
  }

  #quorum(): number {
    const membership = this.#membership();
    return membership === undefined ? Infinity : quorumOf(membership);
  }

  /** The endpoints that have replied, and store the client's membership. */
  #voters(): readonly number[] {
    const membership = this.#membership();
    if (membership === undefined) return [];
    return this.#replying.filter(
      (each) => !this.#client.known.isTwin[each] && isVoter(membership, storedOn(this.#serverAt(each))),
    );
  }

  #isKnownSpare(position: number): boolean {
    const { view } = this.#client.known;
    return isKnownSpare(view, endpointAt(view, position));
  }

  #isUnused(position: number): boolean {
    const { membership, isPausing } = this.#serverAt(position);
    return membership === undefined && !isPausing;
  }

  #isFree(position: number): boolean {
    const { lockedBy } = this.#serverAt(position);
    return lockedBy === undefined || lockedBy === this.#client.name;
  }

  #serverAt(position: number): Server {
    return this.#servers[serverIndex(this.#client.list, position)] as Server;
  }

  #change(position: number, change: Partial<Server>): void {
    this.#servers[serverIndex(this.#client.list, position)] = { ...this.#serverAt(position), ...change };
  }
}

/** True for the servers that a deployment was bootstrapped on, whatever their addresses are now. */
export function isFounder({ name }: Server, { deploymentId }: Membership): boolean {
  return deploymentId.includes(name);
}

export function serverIndex(list: List, position: number): number {
  return list.toUpperCase().charCodeAt(position) - "A".charCodeAt(0);
}

const parsed = new Map<string | undefined, ReturnType<typeof parseMembership>>();

export function storedOn({ membership }: Server): ReturnType<typeof parseMembership> {
  if (!parsed.has(membership)) parsed.set(membership, parseMembership(membership));
  return parsed.get(membership);
}
