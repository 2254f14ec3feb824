/** The faults. Each begins, lasts, and is undone, and names what no other fault may touch meanwhile. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Direction } from "../support/servers/tcp-proxy.js";
import type { Seat, Stage } from "./stage.js";

/** The dice of the plan. */
export interface Dice {
  between(min: number, max: number): number;
  pick<T>(list: readonly T[]): T;
}

/** A fault that has been chosen but not yet started. */
interface Fault {
  /** No other fault may touch these meanwhile: "server 1", "client 0", "memory". */
  readonly holds: readonly string[];
  /** Resolves when the fault is undone, to the number of strikes: 0 if the assumptions forbade it. */
  run(): Promise<number>;
}

/** Draws a fault of a kind. */
export type DrawFault = (stage: Stage, dice: Dice) => Fault;

/** One for every kind of fault, with its name in the verdict. */
export const FAULTS = {
  "server killed, back with its data": (stage, dice) => {
    const seat = dice.pick(stage.seats);
    const downMs = dice.between(0, 1_500);
    // memcached would come back empty, which is the next fault, and needs that fault's precautions.
    const seats = seat.kind.alwaysRestartsEmpty === true ? [] : [seat];
    return { holds: [server(seat)], run: () => restarted(seats, { downMs, empty: false }) };
  },
  "server killed, back empty": (stage, dice) => {
    const seat = dice.pick(stage.seats);
    const times = { downMs: dice.between(0, 800), settleMs: dice.between(0, 3_500) };
    return { holds: [server(seat), MEMORY], run: () => emptied(stage, [seat], times) };
  },
  "all servers but one killed, back empty": (stage, dice) => {
    const kept = dice.pick(stage.seats);
    const others = stage.seats.filter((seat) => seat !== kept);
    const times = { downMs: dice.between(0, 300), settleMs: dice.between(1_500, 5_000) };
    return { holds: [...stage.seats.map(server), MEMORY], run: () => emptied(stage, others, times) };
  },
  "all servers killed, volatile ones back empty": (stage, dice) => {
    const downMs = dice.between(0, 300);
    const settleMs = dice.between(4_000, 7_000);
    return { holds: [...stage.seats.map(server), MEMORY], run: () => rebooted(stage, { downMs, settleMs }) };
  },
  "server frozen": (stage, dice) => {
    const seat = dice.pick(stage.seats);
    const forMs = dice.between(100, 3_000);
    return { holds: [server(seat)], run: () => frozen([seat], forMs) };
  },
  "no quorum: servers frozen": (stage, dice) => {
    const first = dice.pick(stage.seats).index;
    const needed = stage.seats.length - stage.quorum + 1;
    const seats = Array.from(
      { length: needed },
      (_, i) => stage.seats[(first + i) % stage.seats.length] as Seat,
    );
    const forMs = dice.between(200, 1_500);
    return { holds: seats.map(server), run: () => frozen(seats, forMs) };
  },
  "link half-open": (stage, dice) => {
    const links = [dice.pick(dice.pick(stage.links))];
    const direction = dice.pick<Direction | "both">(["both", "to-server", "to-client"]);
    const forMs = dice.between(200, 3_000);
    return { holds: [], run: () => cut(links, { direction, forMs }) };
  },
  "client partitioned": (stage, dice) => {
    const links = dice.pick(stage.links);
    const direction = dice.pick<Direction | "both">(["both", "to-server", "to-client"]);
    const forMs = dice.between(200, 3_000);
    return { holds: [], run: () => cut(links, { direction, forMs }) };
  },
  "server partitioned": (stage, dice) => {
    const { index } = dice.pick(stage.seats);
    const links = stage.links.flatMap((own) => own[index] ?? []);
    const forMs = dice.between(200, 3_000);
    return { holds: [], run: () => cut(links, { direction: "both", forMs }) };
  },
  "connections reset": (stage, dice) => {
    const { index } = dice.pick(stage.seats);
    return {
      holds: [],
      async run() {
        for (const own of stage.links) own[index]?.drop();
        await sleep(300);
        return 1;
      },
    };
  },
  "latency and jitter": (stage, dice) => {
    const links = dice.pick([
      dice.pick(stage.links),
      stage.links.flat(),
      [dice.pick(dice.pick(stage.links))],
    ]);
    const worstMs = dice.between(5, 150);
    const changes = Array.from({ length: 15 }, () => dice.between(0, worstMs));
    return {
      holds: [],
      async run() {
        for (const delayMs of changes) {
          for (const link of links) link.delayMs = delayMs;
          await sleep(100);
        }
        for (const link of links) link.delayMs = 0;
        return 1;
      },
    };
  },
  "client stopped": (stage, dice) => {
    const index = Math.floor(dice.between(0, stage.clients));
    // More often than not beyond the longest TTL.
    const forMs = dice.between(500, 4_000);
    return {
      holds: [client(index)],
      async run() {
        stage.client(index).pause();
        await sleep(forMs);
        stage.client(index).resume();
        return 1;
      },
    };
  },
  "client killed and replaced": (stage, dice) => {
    const index = Math.floor(dice.between(0, stage.clients));
    return {
      holds: [client(index)],
      async run() {
        await stage.replaceClient(index);
        return 1;
      },
    };
  },
  "client clock jumped": (stage, dice) => {
    const index = Math.floor(dice.between(0, stage.clients));
    const byMs = Math.round(dice.pick([-1, 1]) * dice.pick([40, 5_000, 3_600_000]));
    return { holds: [client(index)], run: () => clientClock(stage, { index, byMs }) };
  },
  "client clock jumped within the skew": (stage, dice) => {
    const index = Math.floor(dice.between(0, stage.clients));
    const byMs = Math.round(dice.between(-40, 40));
    return { holds: [client(index)], run: () => clientClock(stage, { index, byMs }) };
  },
  "server clock jumped": (stage, dice) => {
    const seat = dice.pick(stage.seats);
    const byMs = dice.pick([-1, 1, 1]) * dice.between(500, 60_000);
    const forMs = dice.between(300, 2_500);
    return {
      holds: [server(seat)],
      async run() {
        await seat.server.setClock?.(byMs);
        await sleep(forMs);
        await seat.server.setClock?.(0);
        return 2;
      },
    };
  },
} as const satisfies Readonly<Record<string, DrawFault>>;

/** The name of a fault. */
export type FaultName = keyof typeof FAULTS;

/** Only one server loses its data at a time, so that the preceding check still holds. */
const MEMORY = "memory";

function server({ index }: Seat): string {
  return `server ${index}`;
}

function client(index: number): string {
  return `client ${index}`;
}

async function restarted(
  seats: readonly Seat[],
  how: { readonly downMs: number; readonly empty: boolean },
): Promise<number> {
  await Promise.all(seats.map((seat) => seat.server.kill()));
  await sleep(how.downMs);
  await Promise.all(seats.map((seat) => seat.server.restart({ empty: how.empty })));
  return seats.length;
}

/**
 * A backend may lose its data only while another one has its membership, or they would all look new. The
 * pause before it may be shorter than a quarantine: without a quorum nobody holds a lock.
 */
async function emptied(
  stage: Stage,
  seats: readonly Seat[],
  times: { readonly downMs: number; readonly settleMs: number },
): Promise<number> {
  const others = stage.seats.filter((seat) => !seats.includes(seat));
  const setUp = await Promise.all(others.map((seat) => seat.isSetUp()));
  if (!setUp.some(Boolean)) {
    await sleep(100);
    return 0;
  }
  const struck = await restarted(seats, { downMs: times.downMs, empty: true });
  await sleep(times.settleMs);
  return struck;
}

/**
 * Durable servers keep their data. If one were empty too, a client that starts now would take all servers for
 * new and lock at once, which assumption A5 rules out.
 */
async function rebooted(
  { seats }: Stage,
  times: { readonly downMs: number; readonly settleMs: number },
): Promise<number> {
  if (seats.every(({ kind }) => kind.durable)) return 0;
  await Promise.all(
    seats.map((seat) => restarted([seat], { downMs: times.downMs, empty: !seat.kind.durable })),
  );
  await sleep(times.settleMs);
  return seats.length;
}

async function frozen(seats: readonly Seat[], forMs: number): Promise<number> {
  await Promise.all(seats.map((seat) => seat.server.freeze()));
  await sleep(forMs);
  await Promise.all(seats.map((seat) => seat.server.thaw()));
  return seats.length;
}

async function cut(
  links: readonly { cut(direction: Direction | "both"): void; heal(): void }[],
  how: { readonly direction: Direction | "both"; readonly forMs: number },
): Promise<number> {
  for (const link of links) link.cut(how.direction);
  await sleep(how.forMs);
  for (const link of links) link.heal();
  return 1;
}

async function clientClock(
  stage: Stage,
  how: { readonly index: number; readonly byMs: number },
): Promise<number> {
  stage.client(how.index).order({ wallOffsetMs: how.byMs });
  await sleep(1_000);
  stage.client(how.index).order({ wallOffsetMs: 0 });
  return 2;
}
