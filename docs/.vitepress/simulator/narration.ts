/** The banner above the picture. It follows from the present state, so it can't be out of date. */
import { isValidAt, type LeaseRecord } from "../../../test/simulation/history.js";
import { missing } from "./account.js";
import type { Client } from "./client.js";
import { RULES, type Rule } from "./scenario.js";
import { holders, letterOf, votes, type Breach, type ServerView, type World } from "./world.js";

export interface Narration {
  /**
   * Equal for sentences that mean the same thing. Time pauses whenever the key changes, so the reader can
   * keep up.
   */
  readonly key: string;
  readonly text: string;
  readonly mood: "calm" | "trouble" | "saved" | "broken";
}

/** How long a rejected write stays on display. */
const NEWS_MS = 300;

/** `without` lists the rules that are off. */
export function narrate(world: World, views: readonly ServerView[], without: readonly Rule[]): Narration {
  const [now, breach] = [present(world, views), world.breach()];
  if (breach === undefined) return now;

  const why = without.map((rule) => ` ${RULES[rule]}`).join("");
  const isOngoing = breach.kind === "two holders" && now.mood === "broken";
  const text = isOngoing ? now.text + why : `${breachText(world, breach)}${why} Now: ${now.text}`;
  return { key: "broken", mood: "broken", text };
}

/** In the past tense, since the world goes on. Only money that is gone stays so. */
export function breachText(world: World, { kind, holders: both }: Breach): string {
  const gone = `€${missing(world.account)} is gone.`;
  switch (kind) {
    case "two holders":
      return `Broken: ${both.join(" and ")} had the lock at the same time.`;
    case "old write":
      return `Broken: a stale write replaced a newer one. ${gone}`;
    case "lost deposit":
      return `Broken: the workers overwrote each other's deposits. ${gone}`;
  }
}

function present(world: World, views: readonly ServerView[]): Narration {
  const all = holders(world);
  const letters = [...new Set(all.map(letterOf))].sort();
  if (letters.length > 1) {
    const text = `Broken: ${letters.join(" and ")} ${letters.length === 2 ? "both" : "all"} have the lock.`;
    return { key: "broken", mood: "broken", text };
  }
  const holder = all.at(-1);
  return news(world) ?? (holder === undefined ? free(world, views) : held(world, views, holder));
}

/** Numbers tokens 1, 2, 3 and so on. Real tokens have 16 digits, but only their order matters. */
export function tokenNumber(world: World, token: number): number {
  return world.leases().filter((lease) => lease.token <= token).length;
}

function news(world: World): Narration | undefined {
  const { account, writes } = world;
  const write = writes.at(-1);
  if (write?.accepted !== false || world.nowMs() - write.atMs >= NEWS_MS) return undefined;

  const [old, newest] = [write.lease.token, account.highest ?? 0].map((token) => tokenNumber(world, token));
  const text = `Rejected. ${letterOf(write.lease)} has token ${old}, but the account has already seen ${newest}. No money is lost.`;
  return { key: "rejected", mood: "saved", text };
}

function free(world: World, views: readonly ServerView[]): Narration {
  const { clients, faults, nowMs } = world;
  const leases = world.leases();
  const voting = views.filter(votes).length;
  if (voting < world.quorum) {
    const only =
      voting === 0
        ? "No server can vote"
        : `Only ${voting} of ${views.length} servers can vote, which isn't a majority`;
    return { key: "no majority", mood: "trouble", text: `${only}, so the work has to wait.` };
  }
  const late = clients.find((client) => isLate(client, nowMs()));
  if (late !== undefined) {
    if (!isFrozen(late, nowMs())) return awake(world, late);
    const text = `${late.letter}'s lock has expired. Now another worker can get it.`;
    return { key: "run out", mood: "calm", text };
  }
  const fault = faults.at(-1);
  const isServerBack = fault?.what === "start" && views[Number(fault.whom) - 1]?.isUp === true;
  if (isServerBack && !leases.some(({ wonAtMs }) => wonAtMs > fault.atMs)) {
    const text = `Server ${fault.whom} is back, and ${majority(world, voting)} again.`;
    return { key: "back", mood: "calm", text };
  }
  const asking = waiting(clients, nowMs());
  if (asking.length === 0) return { key: "free", mood: "calm", text: "Nobody has the lock." };
  const text = `${asking.join(" and ")} ${asking.length === 1 ? "asks" : "ask"} the servers for the lock.`;
  return { key: "asking", mood: "calm", text };
}

function held(world: World, views: readonly ServerView[], holder: LeaseRecord): Narration {
  const nowMs = world.nowMs();
  const letter = letterOf(holder);
  const token = tokenNumber(world, holder.token);
  const client = world.clients.find((each) => each.letter === letter);
  if (client?.process.hasCrashed() === true) {
    const text = `${letter} has died. Its lock will expire, and then another worker can get it.`;
    return { key: "dead", mood: "trouble", text };
  }
  if (client !== undefined && isFrozen(client, nowMs)) {
    const text = `${letter} freezes while holding the lock. It can't renew the lock, so the lock will expire.`;
    return { key: "frozen", mood: "trouble", text };
  }
  const late = world.clients.find((each) => each !== client && isLate(each, nowMs));
  if (late !== undefined) {
    if (!isFrozen(late, nowMs)) return awake(world, late);
    const text = `${letter} takes over, with token ${token}. ${late.letter} is still frozen and doesn't know.`;
    return { key: "taken over", mood: "calm", text };
  }
  const voting = views.filter(votes).length;
  if (voting < world.quorum) {
    const text = `${loss(views)}, so no new locks can be granted. ${letter} can still finish its work.`;
    return { key: "last holder", mood: "trouble", text };
  }
  if (voting < views.length) {
    const isNew = holder.wonAtMs > (world.faults.at(-1)?.atMs ?? Infinity);
    const text = isNew
      ? `${letter} gets the lock, because ${majority(world, voting)}.`
      : `${loss(views)}. ${letter} keeps the lock, because ${majority(world, voting)}.`;
    return { key: isNew ? `majority ${letter}` : "minority lost", mood: "calm", text };
  }
  const others = waiting(world.clients, nowMs);
  const wait =
    others.length === 0 ? "" : ` ${others.join(" and ")} ${others.length === 1 ? "has" : "have"} to wait.`;
  return { key: `held ${letter}`, mood: "calm", text: `${letter} has the lock, with token ${token}.${wait}` };
}

/** A worker that doesn't know that its lock expired while it was frozen or partitioned. */
function awake({ faults }: World, { letter }: Client): Narration {
  const hasSlept = faults.some(({ what, whom }) => what === "pause" && whom === letter);
  const text = hasSlept
    ? `${letter} wakes up and carries on as if no time had passed.`
    : `${letter}'s lock has expired, but ${letter} keeps working.`;
  return { key: "late", mood: "trouble", text };
}

function loss(views: readonly ServerView[]): string {
  const down = views.filter(({ isUp }) => !isUp).length;
  if (down > 0) return down === 1 ? "A server dies" : `${NUMBERS[down]} servers die`;
  const quarantined = views.filter((view) => !votes(view)).length;
  return quarantined === 1
    ? "A server has lost its data and can't vote yet"
    : `${NUMBERS[quarantined]} servers have lost their data and can't vote yet`;
}

const NUMBERS = ["No", "One", "Two", "Three", "Four", "Five"] as const;

function majority({ quorum, servers }: World, voting: number): string {
  const isMajority = quorum > servers.length / 2;
  return `${voting} of ${servers.length} are ${isMajority ? "a majority" : "enough without the rule"}`;
}

function waiting(clients: readonly Client[], nowMs: number): readonly string[] {
  const isRunning = (client: Client): boolean => !client.process.hasCrashed() && !isFrozen(client, nowMs);
  return clients.filter((each) => each.step === "waiting" && isRunning(each)).map(({ letter }) => letter);
}

function isFrozen({ process }: Client, nowMs: number): boolean {
  return process.runsAgainAtMs() > nowMs;
}

function isLate({ lease, process }: Client, nowMs: number): boolean {
  return lease !== undefined && !process.hasCrashed() && !isValidAt(lease, nowMs);
}
