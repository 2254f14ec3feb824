/**
 * Gives the same random arrivals to lockers on healthy servers and to an ideal queue. A closed loop would
 * slow down with the library, and so hide a queue that never drains.
 */
import { expect } from "vitest";
import { LockHeldError } from "../../../src/index.js";
import { createStage, startedClient, type Client } from "../../unit/core/locker/stage.js";
import { fits, idealQueue, type Waits } from "./ideal-queue.js";
import { arrivals, type Call, type Load, type Workload } from "./workloads.js";

export interface Network {
  readonly hosts: number;
  readonly servers: number;
  readonly roundTripMs: number;
  /** The servers have no wait queue. */
  readonly isPolled: boolean;
}

export async function expectToKeepUp(
  workload: Workload,
  load: Load,
  network: Network,
  seed = 1,
): Promise<void> {
  const { holdMs, waitMs } = workload;
  const overheadMs = 2 * network.roundTripMs;
  const calls = arrivals(workload, load, overheadMs, seed);
  const { waits, requests, reads } = await play(workload, calls, network);
  const ours = figuresOf(calls, waits, waitMs);
  const ideal = figuresOf(calls, idealQueue(workload, calls, overheadMs), waitMs);

  const each = (count: number): number => count / calls.length / network.servers;
  const polledKeys = Math.min(each(reads), workload.polledKeys ?? 0);
  expect(each(requests) - polledKeys, "requests").toBeLessThanOrEqual(workload.maxRequests);
  if (network.isPolled) {
    // Waiters have no order, and a freed key stays unused until the next poll.
    expect(ours.refused, "refusals").toBeLessThanOrEqual(ideal.refused + 0.1);
    expect(ours.medianMs, "median wait").toBeLessThanOrEqual(4 * ideal.medianMs + 500);
    return;
  }

  expect(ours.refused, "refusals").toBeLessThanOrEqual(ideal.refused + 0.03);
  expect(ours.medianMs, "median wait").toBeLessThanOrEqual(2 * ideal.medianMs + holdMs / 2 + 150);
  expect(ours.p99Ms, "99th percentile").toBeLessThanOrEqual(3 * ideal.p99Ms + 5 * holdMs + 300);
  const big = calls.filter(({ isBig }) => isBig);
  expect(big.filter((call) => !waits.has(call)).length, "big calls refused").toBeLessThanOrEqual(
    big.length / 4,
  );
}

export async function play(
  workload: Workload,
  calls: readonly Call[],
  network: Network,
): Promise<{ waits: Waits; requests: number; reads: number }> {
  const { servers, roundTripMs, isPolled } = network;
  const stage = createStage({ n: servers, polled: isPolled ? [...Array(servers).keys()] : [] });
  const { time } = stage;
  const settings = { ttlMs: undefined, fanOut: undefined, waitMs: workload.waitMs };
  const bystander = await startedClient(stage, settings);
  if (workload.prepare !== undefined) await stage.wait(workload.prepare(bystander.locker));

  const hosts: Client[] = [];
  while (hosts.length < network.hosts) hosts.push(await startedClient(stage, settings));
  const links = hosts.flatMap((host) => host.links);
  const oneWayMs = [0.45 * roundTripMs, 0.55 * roundTripMs] as const;
  for (const link of links) link.setDelay({ toMs: oneWayMs, backMs: oneWayMs });
  const sent = (): number => links.flatMap((link) => Object.values(link.calls)).reduce((a, b) => a + b);
  const read = (): number => links.reduce((sum, link) => sum + link.calls.read, 0);

  const waits = new Map<Call, number>();
  const inside = new Set<Call>();
  async function run(call: Call): Promise<void> {
    await time.sleep(call.atMs);
    const { locker } = hosts[Math.floor(time.random() * hosts.length)] as Client;
    const calledAtMs = time.trueMs();
    try {
      await workload.lock(
        locker,
        call,
        async ({ remainingMs }) => {
          if (remainingMs === 0 || !fits(workload, call, [...inside]))
            expect.fail("the lock's limit was exceeded");
          waits.set(call, time.trueMs() - calledAtMs);
          inside.add(call);
          await time.sleep(call.holdMs);
          inside.delete(call);
        },
        time,
      );
    } catch (error) {
      if (!(error instanceof LockHeldError)) throw error;
    }
  }

  const [sentBefore, readBefore] = [sent(), read()];
  await stage.wait(Promise.all(calls.map(run)));
  return { waits, requests: sent() - sentBefore, reads: read() - readBefore };
}

/** In the percentiles, a refusal counts as the whole wait. */
export function figuresOf(calls: readonly Call[], waits: Waits, waitMs: number) {
  const sorted = calls.map((call) => waits.get(call) ?? waitMs).sort((a, b) => a - b);
  const percentile = (fraction: number): number => sorted[Math.floor(fraction * sorted.length)] as number;
  return { refused: 1 - waits.size / calls.length, medianMs: percentile(0.5), p99Ms: percentile(0.99) };
}
