/** Which backends an attempt asks first, and when it asks the others. */
import { describe, expect, test } from "vitest";
import { renewalAllowanceMs } from "../../../../../src/core/protocol/deadlines.js";
import { MIN_OVERDUE_MS } from "../../../../../src/core/tuning/constants.js";
import type { FanOut } from "../../../../../src/core/options/locker.js";
import { createStage, startedClient, startedStage, type Client, type Stage } from "../stage.js";
import { hedgingClient, holding } from "./hedging-client.js";
import { tryWithDetails } from "../../../../support/try-with-details.js";

async function hedgingClients(stage: Stage, count: number): Promise<readonly Client[]> {
  const clients: Client[] = [];
  while (clients.length < count) clients.push(await hedgingClient(stage, { fanOut: "auto", ttlMs: 10_000 }));
  return clients;
}

const asked = ({ links }: Client): readonly number[] => links.map(({ calls }) => calls.acquire);

/** How many acquires each backend receives during `run`. */
async function askedBy(client: Client, run: () => Promise<unknown>): Promise<readonly number[]> {
  const before = asked(client);
  await run();
  return asked(client).map((calls, i) => calls - (before[i] ?? 0));
}

describe("an attempt on nearby backends", () => {
  const options = { fanOut: "auto", ttlMs: 10_000 } as const;

  test("asks only a quorum, and releases only there", async () => {
    const stage = createStage({ n: 5 });
    const client = await hedgingClient(stage, options);
    const releases = client.links.map(({ calls }) => calls.release);
    const counts = await askedBy(client, async () => {
      const lease = await stage.wait(client.locker.acquire("key"));
      expect(await stage.wait(lease.release())).toBe("released");
      await stage.time.advance(100);
    });
    expect([...counts].sort()).toEqual([0, 0, 1, 1, 1]);
    expect(client.links.map(({ calls }, i) => calls.release - (releases[i] ?? 0))).toEqual(counts);
    expect(await stage.owners("key")).toEqual(Array.from({ length: 5 }));
  });

  /** Resolves to a lease, the link to one of its two voters, and the link to the member that wasn't asked. */
  async function onBareQuorum(stage: Stage) {
    const { locker, links } = await hedgingClient(stage, options);
    const lease = await stage.wait(locker.acquire("key"));
    const owners = await stage.owners("key");
    const [voter, third] = [true, false].map(
      (has) => links[owners.findIndex((each) => Boolean(each) === has)],
    );
    return { lease, voter: voter ?? expect.fail("no voter"), third: third ?? expect.fail("all were asked") };
  }

  test("is only released once both voters have replied, since the third member may just have died", async () => {
    const stage = createStage();
    const { lease, voter, third } = await onBareQuorum(stage);
    third.kill();
    voter.setDelay({ toMs: [50, 50], backMs: [1, 1] });
    expect(await stage.wait(lease.release())).toBe("released");
    expect(await stage.owners("key")).toEqual([undefined, undefined, undefined]);
  });

  test("asks only a quorum for a call that doesn't wait, even after a refusal", async () => {
    const stage = createStage();
    const [client, other] = (await hedgingClients(stage, 2)) as readonly [Client, Client];
    await stage.wait(other.locker.acquire("held"));
    await stage.time.advance(225);
    const tryOnce = (key: string): Promise<number> => stage.lasting(tryWithDetails(client.locker, key));
    const askedAtFirst = async (key: string): Promise<number> => {
      await stage.time.advance(5);
      return (await askedBy(client, () => tryOnce(key))).reduce((a, b) => a + b);
    };

    expect(await askedAtFirst("free")).toBe(2);
    await tryOnce("held");
    expect(await askedAtFirst("after a loss")).toBe(2);
  });

  test("reports the others as not asked", async () => {
    const stage = createStage();
    const client = await hedgingClient(stage, options);
    const lease = await stage.wait(client.locker.acquire("key"));
    const [{ votes } = { votes: [] }] = client.events("acquired");
    expect(votes.map(({ vote }) => vote).sort()).toEqual(["granted", "granted", "not-asked"]);
    await stage.wait(lease.release());
  });

  test("puts a lock that is held for longer on all backends, with its token", async () => {
    const stage = createStage();
    const client = await hedgingClient(stage, options);
    const lease = await stage.wait(client.locker.acquire("key"));
    await stage.time.advance(100);
    expect((await stage.owners("key")).filter((owner) => owner !== undefined)).toHaveLength(2);
    await stage.time.advance(125);
    expect(new Set(await stage.owners("key")).size).toBe(1);
    const report = await stage.wait(client.locker.admin.inspect("key"));
    expect(report.token).toBe(lease.token);
    expect(await stage.wait(lease.release())).toBe("released");
    await stage.time.advance(100);
    expect(await stage.owners("key")).toEqual([undefined, undefined, undefined]);
  });

  test("asks the others at once if one of the quorum is dead, and then stops hedging", async () => {
    const stage = createStage();
    const client = await hedgingClient(stage, options);
    client.links[1]?.kill();
    for (const key of ["a", "b", "c", "d"]) {
      expect(await stage.lasting(client.locker.acquire(key))).toBeLessThan(5);
      await stage.time.advance(20);
    }
    const counts = await askedBy(client, () => stage.wait(client.locker.acquire("e")));
    expect(counts).toEqual([1, 1, 1]);
  });

  test("loses 100 milliseconds once if one of the quorum hangs, and nothing after that", async () => {
    for (const hung of [0, 1, 2]) {
      const stage = createStage();
      const client = await hedgingClient(stage, options);
      client.links[hung]?.hang();
      const lasted: number[] = [];
      for (const key of ["a", "b", "c", "d"]) lasted.push(await stage.lasting(client.locker.acquire(key)));
      expect(Math.max(...lasted)).toBeLessThanOrEqual(MIN_OVERDUE_MS + 10);
      expect(lasted.filter((ms) => ms > 3).length).toBeLessThanOrEqual(1);
    }
  });

  test("asks all backends once a second, so that a dead one is noticed", async () => {
    const stage = createStage();
    const client = await hedgingClient(stage, options);
    const counts = await askedBy(client, async () => {
      for (let i = 0; i < 35; i++) {
        await stage.wait((await stage.wait(client.locker.acquire(`${i}`))).release());
        await stage.time.advance(100);
      }
    });
    const sum = counts.reduce((a, b) => a + b, 0);
    expect(sum).toBeGreaterThanOrEqual(2 * 35 + 3);
    expect(sum).toBeLessThanOrEqual(2 * 35 + 4);
  });

  test("distinguishes another client's lock from another client's vote", async () => {
    const stage = createStage();
    const client = await hedgingClient(stage, options);
    const other = stage.client({ ttlMs: 10_000 });
    await stage.wait(other.locker.acquire("held"));
    expect((await stage.error(client.locker.acquire("held", { waitMs: 20 }))).code).toBe("LOCK_HELD");
    for (const at of [0, 1, 2]) {
      const key = `a vote on ${at}`;
      const vote = await stage.session(at).acquire({ key, owner: "x", ttlMs: 60_000, proposal: 1n });
      expect(vote.kind).toBe("granted");
      expect(await stage.lasting(client.locker.acquire(key))).toBeLessThan(5);
    }
  });

  test("asks all backends once more after waiting for another holder, and then a quorum again", async () => {
    const stage = createStage();
    const client = await hedgingClient(stage, options);
    const other = stage.client({ ttlMs: 10_000 });
    const held = await stage.wait(other.locker.acquire("wanted"));
    const waiting = client.locker.acquire("wanted", { waitMs: 500 });
    await stage.time.advance(50);
    await stage.wait(held.release());
    await stage.wait((await stage.wait(waiting)).release());
    for (const count of [3, 2, 2]) {
      await stage.time.advance(50);
      const counts = await askedBy(client, async () => {
        await stage.wait((await stage.wait(client.locker.acquire("free"))).release());
      });
      expect(counts.reduce((a, b) => a + b, 0)).toBe(count);
    }
  });

  test("defers no backend while one is quarantined", async () => {
    const stage = createStage();
    const client = await hedgingClient(stage, options);
    stage.memoryBackends[2]?.restart("lost");
    for (const key of ["a", "b", "c"]) await stage.wait(client.locker.acquire(key));
    await stage.time.advance(250);
    const reads = (): number => client.links[2]?.calls.read ?? 0;
    const before = reads();
    expect(await askedBy(client, () => stage.wait(client.locker.acquire("d")))).toEqual([1, 1, 0]);
    // A session that knows of a quarantine first checks whether it is over.
    expect(reads()).toBe(before + 1);
  });

  test("regains a backend that a waiter reached first, even after a stall", async () => {
    for (const stallMs of [0, 300]) {
      const stage = createStage();
      const [waiter, client] = [await hedgingClient(stage, options), await hedgingClient(stage, options)];
      await stage.wait(client.locker.acquire("key"));
      client.process.stall(stallMs);
      await stage.time.advance((stallMs * 2) / 3);
      waiter.locker.acquire("key").catch(() => undefined);
      await stage.time.advance(1_000);
      expect(new Set(await stage.owners("key")).size).toBe(1);
    }
  });

  test("keeps its lease when any one backend dies while many clients wait", async () => {
    for (const dead of [0, 1, 2]) {
      const stage = createStage();
      const crowd = await hedgingClients(stage, 8);
      const client = await hedgingClient(stage, options);
      await stage.wait(client.locker.acquire("key", { ttlMs: 2_000, keepAlive: true }));
      for (const { locker } of crowd) locker.acquire("key", { waitMs: 60_000 }).catch(() => undefined);
      await stage.time.advance(1_000);
      expect(new Set(await stage.owners("key")).size).toBe(1);
      for (const { links } of [client, ...crowd]) links[dead]?.kill();
      await stage.time.advance(10_000);
      expect(client.events("lost")).toEqual([]);
    }
  });

  test("wins after a stall in which one of its quorum hung, and blames no other backend", async () => {
    for (const hung of [0, 1, 2]) {
      const stage = createStage();
      const client = await hedgingClient(stage, options);
      client.links[hung]?.hang();
      const acquiring = client.locker.acquire("key", { ttlMs: 500, keepAlive: false });
      await stage.time.advance(0.5);
      client.process.stall(120);
      await stage.wait(acquiring);
      const blamed = client.events("backendError").map(({ backend }) => backend);
      expect(blamed.filter((name) => name !== `b${hung + 1}`)).toEqual([]);
    }
  });

  test("leaves no lock behind if it is aborted while backends are deferred", async () => {
    const stage = createStage();
    const client = await hedgingClient(stage, options);
    for (const link of client.links) link.setDelay({ toMs: [5, 5], backMs: [5, 5] });
    const controller = new AbortController();
    const counts = await askedBy(client, async () => {
      const acquiring = client.locker.acquire("key", { signal: controller.signal });
      await stage.time.advance(1);
      controller.abort();
      expect((await stage.error(acquiring)).code).toBe("ABORTED");
      await stage.time.advance(100);
    });
    expect([...counts].sort()).toEqual([0, 1, 1]);
    expect(await stage.owners("key")).toEqual([undefined, undefined, undefined]);
  });

  test("defers no backend if there is too little time to ask it later", async () => {
    const stage = createStage();
    const client = await hedgingClient(stage, options);
    const counts = await askedBy(client, () =>
      stage.wait(client.locker.acquire("key", { ttlMs: 70, keepAlive: false })),
    );
    expect(counts).toEqual([1, 1, 1]);
  });

  test("asks all backends if the quorum is all of them", async () => {
    const stage = createStage({ n: 2 });
    const client = await hedgingClient(stage, options);
    expect(await askedBy(client, () => stage.wait(client.locker.acquire("key")))).toEqual([1, 1]);
  });
});

describe("a lock that hasn't been copied yet", () => {
  test.for(["kill", "hang", "restart"] as const)("outlasts a voter's %s while rivals wait", async (fault) => {
    const stage = createStage();
    const rivals = await hedgingClients(stage, 6);
    const holder = await holding(stage);
    expect(holder.copies).toBe(2);

    if (fault === "restart") stage.memoryBackends[holder.voter]?.restart("lost");
    else for (const { links } of [holder, ...rivals]) links[holder.voter]?.[fault]();
    const waits = rivals.map(({ locker }) => locker.acquire("key", { waitMs: 7_000 }));
    expect(await stage.error(Promise.any(waits))).toBeInstanceOf(AggregateError);
    expect(holder.events("lost")).toEqual([]);
  });

  test("is simply held, to an operator", async () => {
    const stage = createStage();
    const { admin } = (await startedClient(stage)).locker;
    const { lease, copies } = await holding(stage);
    expect(copies).toBe(2);
    expect(await stage.wait(admin.inspect("key"))).toMatchObject({ state: "held", token: lease.token });
  });
});

describe("a locker under light or heavy load", () => {
  /** How many acquires each backend receives while this many acquire-release cycles run concurrently. */
  async function load(
    atOnce: number,
    roundTripsMs: readonly [number, number, number],
    fanOut: FanOut = "auto",
    pauseMs = 0,
  ): Promise<readonly number[]> {
    const { stage, ...client } = await startedStage({ ttlMs: 10_000, fanOut });
    client.links.forEach((link, i) => {
      const ms = (roundTripsMs[i] ?? 0) / 2;
      link.setDelay({ toMs: [0.8 * ms, ms], backMs: [0.8 * ms, ms] });
    });
    const cycles = 40;
    const counts = await askedBy(client, async () => {
      const one = async (_: unknown, i: number): Promise<void> => {
        for (let cycle = 0; cycle < cycles; cycle++) {
          await (await client.locker.acquire(`${i}:${cycle}`)).release();
          if (pauseMs > 0) await stage.time.sleep(pauseMs);
        }
      };
      await stage.wait(Promise.all(Array.from({ length: atOnce }, one)));
    });
    return counts.map((count) => count / (atOnce * cycles));
  }

  test.each([1, 16, 128])(
    "asks a majority of nearby backends, each about equally often over ten seconds (%i at once)",
    async (atOnce) => {
      for (const share of await load(atOnce, [2, 2, 2], "auto", 230)) {
        expect(share).toBeGreaterThan(0.5);
        expect(share).toBeLessThan(0.85);
      }
    },
  );

  test("asks only a majority if all backends are slow, as they seem on a busy host", async () => {
    const shares = await load(16, [40, 40, 40], "auto", 230);
    expect(shares.reduce((a, b) => a + b)).toBeLessThan(2.2);
  });

  test("spares a much slower backend, even if the others aren't near", async () => {
    // The pauses let it measure all backends several times. Before that, all of them seem near.
    const [slow] = await load(4, [60, 8, 8], "auto", 230);
    expect(slow).toBeLessThan(0.5);
  });

  test("defers the backend that is far away or slow", async () => {
    const [far, ...near] = await load(4, [30, 2, 2]);
    expect(near).toEqual([1, 1]);
    expect(far).toBeLessThan(0.5);
  });

  test.each([
    [7, 2, 0.3],
    [30, 8, 3],
  ])("defers the slowest of three unequal backends (%d, %d and %d ms)", async (...roundTripsMs) => {
    const [slowest] = await load(4, roundTripsMs);
    expect(slowest).toBeLessThan(0.25);
  });

  test('asks all in any case with "all"', async () => {
    expect(await load(128, [2, 2, 2], "all")).toEqual([1, 1, 1]);
  });
});

test("a member that is asked late, because the process was stalled, still has time to reply", async () => {
  const stage = createStage();
  const [client] = (await hedgingClients(stage, 1)) as readonly [Client];
  const usual = await askedBy(client, async () =>
    stage.wait((await stage.wait(client.locker.acquire("a"))).release()),
  );
  client.links[usual.indexOf(1)]?.hang();
  client.links[usual.indexOf(0)]?.setDelay({ toMs: [50, 50], backMs: [50, 50] });

  const acquiring = client.locker.acquire("key", { ttlMs: 2_000, keepAlive: false });
  await stage.time.advance(0);
  client.process.stall(renewalAllowanceMs(2_000) - 50);
  await stage.wait(acquiring);
  expect(client.events("acquired").at(-1)).toMatchObject({ key: "key", attempts: 1 });
});
