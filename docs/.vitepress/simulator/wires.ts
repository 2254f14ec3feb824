/** The lines between servers, workers and the account, and the messages on them. */
import type { AcquireReply } from "../../../src/core/store/backend.js";
import type { Flight } from "../../../test/simulation/network.js";
import { voteOf } from "./state.js";
import { RECENT, wayOf, type Travelling } from "./way.js";
import { letterOf, tokenNumber, type ServerView, type World } from "./world.js";

export type Point = readonly [number, number];

/** The ends of the lines. */
export interface Ends {
  readonly servers: readonly Point[];
  /** Towards the servers, in the order of their letters. */
  readonly workers: readonly Point[];
  /** Of the workers, towards the account. */
  readonly hands: readonly Point[];
  readonly account: Point;
}

/** Returns the SVG content. With reduced motion, messages are drawn at the midpoint. */
export function wiresSvg(world: World, views: readonly ServerView[], ends: Ends, isCalm: boolean): string {
  const nowMs = world.nowMs();
  const between = (message: Travelling, from: Point, to: Point): Point | undefined => {
    const { isOnItsWay, progress } = wayOf(message, nowMs);
    const part = isCalm ? 0.5 : progress;
    return isOnItsWay ? [from[0] + (to[0] - from[0]) * part, from[1] + (to[1] - from[1]) * part] : undefined;
  };
  const parts = lines(world, views, ends);
  for (const flight of world.flights.slice(-RECENT)) {
    const letter = letterOf(flight);
    const sign = signOf(flight);
    const worker = ends.workers[placeOf(letter)];
    const server = ends.servers[Number(flight.server.slice(1)) - 1];
    if (sign === undefined || worker === undefined || server === undefined) continue;
    const at = flight.reply === undefined ? between(flight, worker, server) : between(flight, server, worker);
    if (at !== undefined) parts.push(dot(at, sign, letter));
  }
  for (const message of world.accountMessages.slice(-RECENT)) {
    const { client: letter, isRefusal, isReply, text } = message;
    const hand = ends.hands[placeOf(letter)];
    if (hand === undefined) continue;
    const at = isReply ? between(message, ends.account, hand) : between(message, hand, ends.account);
    if (at === undefined) continue;
    const lease = world.clients[placeOf(letter)]?.lease;
    const isWrite = text === "write" && lease !== undefined;
    if (isWrite) parts.push(pill(at, `token ${tokenNumber(world, lease.token)}`, letter));
    else parts.push(dot(at, isReply ? (isRefusal ? "✕" : "✓") : "", letter));
  }
  return parts.join("");
}

function lines(world: World, views: readonly ServerView[], ends: Ends): string[] {
  const isCut = (link: string): boolean =>
    world.faults.some(
      ({ what, whom, atMs, forMs }) => what === "cut" && whom === link && atMs + forMs > world.nowMs(),
    );
  return world.clients.flatMap(({ letter }, place) => {
    const worker = ends.workers[place] as Point;
    const toServers = ends.servers.map((server, i) => {
      const view = views[i];
      const isHeld = view !== undefined && voteOf(view) === letter;
      const kind = isCut(`${letter}${i + 1}`) ? "wire cut" : isHeld ? `wire held of-${letter}` : "wire";
      return line(worker, server, kind);
    });
    return [...toServers, line(ends.hands[place] as Point, ends.account, "wire")];
  });
}

function placeOf(letter: string): number {
  return "ABC".indexOf(letter);
}

/** A request has no symbol. Returns undefined for incidental replies, which aren't drawn. */
function signOf({ operation, reply }: Flight): string | undefined {
  if (operation !== "acquire") return undefined;
  if (reply === undefined) return "";
  return (reply.value as AcquireReply | undefined)?.kind === "granted" ? "✓" : "✕";
}

function line([x1, y1]: Point, [x2, y2]: Point, kind: string): string {
  return `<line class="${kind}" x1="${x1}" y1="${y1}" x2="${x2}" y2="${y2}"/>`;
}

function dot(at: Point, sign: string, letter: string): string {
  const kind = sign === "✓" ? "yes" : sign === "✕" ? "no" : "ask";
  const radius = sign === "" ? 5 : 9;
  return sent(at, `dot ${kind} of-${letter}`, `<circle r="${radius}"/><text y="4">${sign}</text>`);
}

function pill(at: Point, text: string, letter: string): string {
  const box = `<rect x="-30" y="-11" width="60" height="22" rx="11"/>`;
  return sent(at, `dot pill of-${letter}`, `${box}<text y="4">${text}</text>`);
}

function sent([x, y]: Point, kind: string, content: string): string {
  return `<g class="${kind}" transform="translate(${x.toFixed(1)} ${y.toFixed(1)})">${content}</g>`;
}
