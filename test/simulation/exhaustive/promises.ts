/** What the membership rules promise, as questions about one state. */
import { expect, test } from "vitest";
import { changeVerdict, resolveChange } from "../../../src/core/protocol/membership-change.js";
import {
  changedServers,
  membershipOf,
  search,
  foundMembershipOf,
  votersOf,
  writesOf,
  type Bounds,
  type World,
} from "./search.js";

export function hasTwoHolders(world: World, bounds: Bounds): boolean {
  const memberships = world.running.map((members) => membershipOf(members, bounds));
  return world.isHeld && memberships.some((each) => votersOf(world, each).length >= each.quorum);
}

/**
 * While all memberships agree, a new client that hears every server must make progress with the blank ones.
 */
function needsOperator(world: World, bounds: Bounds): boolean {
  const { members } = bounds;
  if (world.running.length > 1 || world.hasChangeBegun) return false;
  const seen = members.split("").map((name) => foundMembershipOf(world, bounds, members, name));
  const writes = writesOf(world, bounds, { members, remembers: false, previous: seen }, seen);
  return seen.some(({ kind }) => kind === "blank") && (writes === "read-again" || writes.length === 0);
}

/**
 * A removed server that is blank may need the operator's confirmation, once no stored membership names it.
 */
function cannotRepeatChange(world: World, bounds: Bounds): boolean {
  const servers = changedServers(world, bounds, []);
  const removesBlank = servers.some(({ isRemoved, membership }) => isRemoved && membership === undefined);
  if (!world.hasChangeBegun || removesBlank) return false;
  const next = membershipOf(bounds.changeTo ?? "", bounds);
  const { kind } = changeVerdict(servers, next, { othersAreStopped: false });
  return kind !== "ready" && kind !== "unchanged";
}

/** The verdict on a change back to the first membership that reaches only these servers. */
function mayMoveBack(world: World, bounds: Bounds, reached: readonly string[], isRenaming: boolean): boolean {
  const found = reached.map((address) => ({
    address,
    isRemoved: !bounds.members.includes(address),
    hasReplied: true,
    membership: world.servers[address]?.membership,
    hasSameDurability: true,
  }));
  const first = membershipOf(bounds.members, bounds);
  const { kind } = changeVerdict(resolveChange(found, first, { isRenaming }), first, {
    othersAreStopped: false,
  });
  return kind === "ready" || kind === "unchanged";
}

/**
 * An operator moves back, and forgets `--remove`. Assumption A6 excepts a loss of data, and a change that was
 * interrupted before it had set up the servers that both memberships share.
 */
function leavesNewMembershipRunning(world: World, bounds: Bounds): boolean {
  const { members, changeTo, isRenaming = false } = bounds;
  if (changeTo === undefined || isRenaming || world.losses > 0) return false;
  const shared = members.split("").filter((name) => changeTo.includes(name));
  if (shared.some((name) => world.servers[name]?.membership?.isRetired === true)) return false;

  const next = membershipOf(changeTo, bounds);
  const unreached = votersOf(world, next).filter((name) => !members.includes(name));
  if (!world.running.includes(changeTo) || unreached.length < next.quorum) return false;
  return [false, true].some((renames) => mayMoveBack(world, bounds, members.split(""), renames));
}

/**
 * With every server named, a move back needs no confirmation, however far the change has got. A copy that
 * still has the first membership is refused for its id.
 */
function cannotMoveBack(world: World, bounds: Bounds): boolean {
  const names = Object.keys(world.servers);
  const hasBlank = Object.values(world.servers).some(({ membership }) => membership === undefined);
  if (!world.hasChangeBegun || hasBlank || bounds.isRenaming === true || bounds.copies !== undefined)
    return false;
  return !mayMoveBack(world, bounds, names, false);
}

const PROMISES = {
  "two holders": hasTwoHolders,
  "a restart needs an operator": needsOperator,
  "a change can't be repeated": cannotRepeatChange,
  "a move back leaves the new membership running": leavesNewMembershipRunning,
  "a change can't be undone": cannotMoveBack,
};

/** Registers one test for each of the bounds. A failure shows a shortest history that breaks a promise. */
export function itKeepsThePromises(all: readonly Bounds[]): void {
  test.for(all)("a lock has one holder, and nothing gets stuck: %j", (bounds) => {
    let broken: string | undefined;
    const { states, history } = search(bounds, (world) => {
      [broken] = Object.entries(PROMISES).find(([, isBroken]) => isBroken(world, bounds)) ?? [];
      return broken !== undefined;
    });

    expect({ broken, history }).toEqual({ broken: undefined, history: undefined });
    process.stdout.write(`figure: ${JSON.stringify(bounds)}: ${states} states\n`);
  });
}
