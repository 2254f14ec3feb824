/**
 * A client lists three servers, of which only the first is a member. See `QuorumRule` in
 * `core/protocol/quorum.ts`.
 */
import { expect, test } from "vitest";
import { diagnose } from "../../../../../src/operator/diagnosis/diagnose.js";
import { outageOf } from "../../../../../src/operator/diagnosis/outage.js";
import {
  ANY_DEPLOYMENT,
  createStage,
  makeVolatile,
  startedClient,
  warmSpares,
  type Client,
  type Stage,
} from "../stage.js";

const OPTIONS = { ttlMs: 30_000, waitMs: 0 };
const RULE = "A lock also needs a majority of the list: 2 backends";

async function withSpares({ arePrepared = true } = {}) {
  const stage = createStage();
  const old = await startedClient(stage, { ...OPTIONS, of: [0] });
  if (arePrepared) await warmSpares(stage, OPTIONS);
  return { stage, old, ...(arePrepared ? await startedClient(stage, OPTIONS) : stage.client(OPTIONS)) };
}

async function availabilityByCheck(stage: Stage, locker: Client["locker"]) {
  return diagnose(await stage.wait(locker.admin.checkHealth()), ANY_DEPLOYMENT, new Map()).availability;
}

test.each(["kill", "hang"] as const)(
  "the member and one spare are enough, without delay: %s",
  async (fault) => {
    const { stage, locker, links } = await withSpares();
    links[1]?.[fault]();
    const used = locker.withLock("key", (lease) => lease.extend());
    expect(await stage.lasting(used)).toBeLessThan(10);
    await used;
  },
);

test.for([
  ["member alone neither grants nor extends", [1, 2]],
  ["spares alone neither grant nor extend", [0]],
] as const)("the %s a lock", async ([, dead]) => {
  const { stage, locker, links } = await withSpares();
  const lease = await stage.wait(locker.acquire("key"));
  for (const index of dead) links[index]?.kill();

  const refusal = { code: "NO_QUORUM", message: expect.stringContaining(RULE) };
  expect(await stage.error(lease.extend())).toMatchObject(refusal);
  expect(await stage.error(locker.acquire("other"))).toMatchObject(refusal);
});

test("a new process doesn't take the grants of spares for a quorum", async () => {
  const { stage, old } = await withSpares();
  await stage.wait(old.locker.acquire("key"));
  const { locker, links } = stage.client(OPTIONS);
  for (const link of links.slice(1)) link.setDelay({ toMs: [1, 1], backMs: [1, 1] });
  expect((await stage.error(locker.acquire("key"))).code).toBe("LOCK_HELD");
});

test("spares that deny a lease don't revoke it", async () => {
  const { stage, locker } = await withSpares();
  const lease = await stage.wait(locker.acquire("key"));
  await stage.time.advance(100);
  for (const index of [1, 2]) await stage.session(index).forceRelease("key");
  expect((await stage.error(lease.extend())).code).toBe("NO_QUORUM");
  expect(lease.remainingMs).toBeGreaterThan(0);
});

test("a release only resolves once the next holder can get a majority", async () => {
  const { stage, locker, links } = await withSpares();
  for (const link of links.slice(1)) link.setDelay({ toMs: [20, 20], backMs: [1, 1] });
  await stage.wait(locker.withLock("key", () => undefined));
  expect(await stage.owners("key")).toEqual([undefined, undefined, undefined]);
});

test("a spare stores the lock, but its counter doesn't set the token", async () => {
  const { stage, locker } = await withSpares();
  for (const index of [1, 2]) await stage.session(index).raiseCounter("key", 2n ** 52n);
  const lease = await stage.wait(locker.acquire("key"));
  expect(lease.token).toBeLessThan(2 ** 52);

  const { token, backends } = await stage.wait(locker.admin.inspect("key"));
  expect(token).toBe(lease.token);
  expect(backends).toMatchObject([{ role: "holder" }, { role: "holder" }, { role: "holder" }]);
});

test("a forced release revokes the lease, even if the spares deny it first", async () => {
  const { stage, locker, links } = await withSpares();
  links[0]?.setDelay({ toMs: [5, 5], backMs: [5, 5] });
  const lease = await stage.wait(locker.acquire("key"));
  await stage.wait(locker.admin.forceRelease("key"));
  expect(await stage.error(lease.extend())).toMatchObject({ code: "LEASE_LOST", reason: "revoked" });
});

test("a forced release that misses the spares says that the lock may remain", async () => {
  const { stage, locker, links } = await withSpares();
  for (const link of links.slice(1)) link.kill();
  expect((await stage.error(locker.admin.forceRelease("key"))).code).toBe("NO_QUORUM");
});

test("a long lock that a client with the old list has released soon leaves the spares", async () => {
  const { stage, locker, old } = await withSpares();
  const lease = await stage.wait(locker.acquire("key", { ttlMs: 3_600_000 }));
  await stage.time.advance(10 * ANY_DEPLOYMENT.maxValidityMs);
  await stage.wait(old.locker.releaseDetached(await stage.wait(lease.detach())));

  await stage.time.advance(ANY_DEPLOYMENT.maxValidityMs + 1);
  expect(await stage.owners("key")).toEqual([undefined, undefined, undefined]);
});

test("an attempt that can win without a hung spare waits for a slower member", async () => {
  const stage = createStage({ n: 5 });
  await startedClient(stage, { ...OPTIONS, of: [0, 1, 2] });
  await warmSpares(stage, OPTIONS);
  const { locker, links } = await startedClient(stage, OPTIONS);
  links[2]?.setDelay({ toMs: [10, 10], backMs: [10, 10] });
  links[4]?.hang();
  await stage.wait(locker.acquire("other"));
  await stage.time.advance(300);

  await stage.session(1).acquire({ key: "key", owner: "orphan", ttlMs: 60_000, proposal: 1n });
  expect(await stage.wait(locker.tryAcquire("key"))).toBeDefined();
});

test("inspect shows a holder with the old list as the holder", async () => {
  const { stage, locker, old } = await withSpares();
  await stage.wait(old.locker.acquire("key"));
  expect((await stage.wait(locker.admin.inspect("key"))).state).toBe("held");
});

test.each([
  { dead: 0, states: ["voting", "spare", "spare"], key: "free", level: "good" },
  { dead: 1, states: ["voting", "faulty", "spare"], key: "free", level: "good" },
  { dead: 2, states: ["voting", "faulty", "faulty"], key: "unknown", level: "problem" },
])(
  "status, inspect and check agree with the lock while $dead spares are down",
  async ({ dead, states, key, level }) => {
    const { stage, locker, links } = await withSpares();
    for (const link of links.slice(1, 1 + dead)) link.kill();
    const isGranted = await stage.wait(locker.withLock("other", () => true).catch(() => false));

    expect(locker.status().backends.map(({ state }) => state)).toEqual(states);
    expect(outageOf(locker)?.hasQuorum ?? true).toBe(isGranted);
    expect((await stage.wait(locker.admin.inspect("key"))).state).toBe(key);
    const text = expect.stringContaining(`${3 - dead} of 3 listed backends ready, a majority of 2 needed`);
    expect(await availabilityByCheck(stage, locker)).toMatchObject({ level, text });
  },
);

test("new spares only count after their first quarantine", async () => {
  const { stage, locker } = await withSpares({ arePrepared: false });
  expect((await availabilityByCheck(stage, locker)).level).toBe("problem");
  expect(await stage.error(locker.acquire("key"))).toMatchObject({
    code: "QUARANTINED",
    message: expect.stringContaining(RULE),
  });

  await stage.time.advance(ANY_DEPLOYMENT.quarantineMs);
  expect((await availabilityByCheck(stage, locker)).level).toBe("good");
  await stage.wait(locker.acquire("key"));
});

test.each([
  { change: "one server to three", before: [0], after: [0, 1, 2], prepared: [], pauseMs: 33_000 },
  {
    change: "one server to three prepared ones",
    before: [0],
    after: [0, 1, 2],
    prepared: ["b2", "b3"],
    pauseMs: 0,
  },
  {
    change: "a dead server of three to another",
    before: [0, 1, 2],
    after: [0, 1, 3],
    prepared: [],
    pauseMs: 2_500,
  },
])(
  "going from $change pauses the new list for $pauseMs ms, as the runbook says",
  async ({ before, after, prepared, pauseMs }) => {
    const defaults = { maxValidityMs: undefined, ttlMs: undefined, waitMs: undefined };
    const stage = createStage({ n: 4 });
    makeVolatile(stage);
    await startedClient(stage, { ...defaults, of: before });
    const newHost = () => stage.client({ ...defaults, of: after }).locker;
    for (const name of prepared) await stage.wait(newHost().admin.quarantine(name));
    await stage.time.advance(35_000);

    const used = newHost().withLock("key", () => undefined);
    expect(Math.abs((await stage.lasting(used)) - pauseMs)).toBeLessThan(1_000);
    await used;
  },
);
