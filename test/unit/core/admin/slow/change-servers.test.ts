import { syncBuiltinESMExports } from "node:module";
import os from "node:os";
import { openSession } from "../../../../../src/core/store/session.js";
import { describe, expect, test, vi } from "vitest";
import type { MemoryBackend } from "../../../../../src/backends/memory.js";
import { createLocker, type Lease, type Locker } from "../../../../../src/index.js";
import { type ChangeServersOptions } from "../../../../../src/core/admin/index.js";
import { BackendError } from "../../../../../src/core/errors/errors.js";
import { faulty, type FaultyBackend } from "../../../../../src/testing/index.js";
import { parseMetadata } from "../../../../../src/core/protocol/metadata.js";
import {
  formatMembership,
  parseMembership,
  type StoredMembership,
} from "../../../../../src/core/protocol/membership.js";
import {
  ANY_DEPLOYMENT,
  createStage,
  makeVolatile,
  startedClient,
  startedStage,
  warmSpares,
  type Client,
  type Stage,
} from "../../locker/stage.js";
import { alteredAdmin, failWith } from "../altered-admin.js";
import { tryWithDetails } from "../../../../tools/try-with-details.js";

const QUICK = { maxValidityMs: 2_000, clockSkewMs: 0 } as const;

/** The membership that each server stores, as a string of server indexes. */
async function memberships(stage: Stage): Promise<readonly (string | undefined)[]> {
  const peeks = stage.memoryBackends.map((memory) =>
    openSession(memory, { ...ANY_DEPLOYMENT, ...QUICK }).peek(),
  );
  const stored = (await Promise.all(peeks)).map((reply) => {
    const text = "identity" in reply ? reply.identity.membership : undefined;
    return text === undefined ? undefined : parseMembership(text);
  });
  return stored.map((membership) => {
    const number = (id: string): number => stored.findIndex((each) => each?.self === id);
    return membership?.ids.map(number).sort().join("");
  });
}

async function storedOn(stage: Stage, server: number): Promise<StoredMembership> {
  const { identity } = await stage.session(server).status();
  return parseMembership(identity.membership) ?? expect.fail("it stores no membership");
}

async function overwrite(
  stage: Stage,
  server: number,
  membership: StoredMembership,
  pending?: StoredMembership,
): Promise<void> {
  const { identity } = await stage.session(server).status();
  const expected = { ...identity, membership: identity.membership, pending: undefined };
  const next = { membership: formatMembership(membership), pending: pending && formatMembership(pending) };
  expect(await stage.session(server).updateMembership({ ballot: 1n, expected, next })).toMatchObject({
    result: "written",
  });
}

/** A lock that nobody else can have; undefined if there is none. */
async function tried(stage: Stage, locker: Locker, key = "job"): Promise<Lease | undefined> {
  const outcome = await stage.wait(
    tryWithDetails(locker, key, { ttlMs: 1_900 }).catch(() => ({ acquired: false }) as const),
  );
  return outcome.acquired ? outcome : undefined;
}

/** Retries, because the membership may have to be installed first. */
async function gets(stage: Stage, locker: Locker, key = "job"): Promise<Lease> {
  return stage.wait(locker.acquire(key, { waitMs: 15_000, keepAlive: true }));
}

function change(stage: Stage, client: Client, options?: ChangeServersOptions): Promise<unknown> {
  return stage.wait(client.locker.admin.changeServers(options));
}

/** A locker that knows servers by these names. */
function named(stage: Stage, servers: Readonly<Record<string, number>>): Locker {
  return createLocker({
    ...QUICK,
    ttlMs: 1_000,
    waitMs: 10_000,
    backends: Object.entries(servers).map(([name, i]) => ({
      ...(stage.memoryBackends[i] as MemoryBackend),
      name,
      client: {},
    })),
    system: stage.time.process(),
  });
}

/** One server in use, and the client with the new list. */
async function oneInUse(n: number): Promise<{ readonly stage: Stage; readonly old: Client }> {
  const stage = createStage({ n });
  const old = stage.client({ ...QUICK, of: [0] });
  await stage.wait(old.locker.withLock("warm", () => undefined));
  return { stage, old };
}

describe("a deployment with more servers", () => {
  test("is not bootstrapped again with a new durable server while the old one restarts empty", async () => {
    const stage = createStage({ n: 3 });
    makeVolatile(stage);
    const [first, , last] = stage.memoryBackends as readonly [MemoryBackend, MemoryBackend, MemoryBackend];
    Object.assign(last, { capabilities: { ...last.capabilities, durable: true } });
    const lease = await gets(stage, stage.client({ of: [0], ttlMs: 10_000 }).locker);
    first.restart("lost");
    expect(await tried(stage, stage.client().locker)).toBeUndefined();
    expect(lease.remainingMs).toBeGreaterThan(0);
  });

  test("says which new server must answer once before the new client gets a lock", async () => {
    const { stage } = await oneInUse(3);
    const young = stage.client(QUICK);
    young.links[2]?.kill();
    const error = await stage.error(young.locker.acquire("job", { waitMs: 5_000 }));
    expect(error.message).toMatch(
      /must respond at least once, because other clients may hold locks there; remove any backend that is permanently gone/,
    );
    young.links[2]?.revive();
    await gets(stage, young.locker);
  });

  test('has one holder under restartGuard "off", too', async () => {
    const stage = createStage({ n: 3 });
    const off = { ...QUICK, restartGuard: "off" } as const;
    const lease = await gets(stage, stage.client({ ...off, of: [0] }).locker);
    const young = stage.client(off).locker;
    expect(await tried(stage, young)).toBeUndefined();
    expect(await tried(stage, young, "other")).toBeDefined();
    expect(lease.remainingMs).toBeGreaterThan(0);
  });

  test("has one holder although the new servers were tried together before", async () => {
    const { stage, old } = await oneInUse(3);
    await stage.wait(stage.client({ ...QUICK, of: [1, 2] }).locker.withLock("try", () => undefined));
    const lease = await gets(stage, old.locker);
    const young = stage.client(QUICK);
    // It hears of the servers that were tried before it hears of the one in use.
    young.links[0]?.setDelay({ toMs: [5, 5], backMs: [5, 5] });
    const other = await tried(stage, young.locker);
    expect(other !== undefined && lease.remainingMs > 0).toBe(false);
  });

  test("leaves new servers free for another deployment", async () => {
    const { stage } = await oneInUse(4);
    await warmSpares(stage, QUICK);
    await stage.wait(stage.client(QUICK).locker.withLock("job", () => undefined));
    expect(await gets(stage, stage.client({ ...QUICK, of: [1, 2, 3] }).locker)).toBeDefined();
  });
});

describe("changeServers()", () => {
  test("changes the membership under a lease, refuses the stale endpoint list, and then tolerates one dead server", async () => {
    const { stage, old } = await oneInUse(3);
    const young = stage.client(QUICK);
    const lease = await gets(stage, young.locker);
    const plan = await stage.wait(young.locker.admin.planServerChange());
    expect(plan.steps.map(({ servers, quorum }) => [servers.length, quorum])).toEqual([
      [3, 3],
      [3, 2],
    ]);
    const seen: string[] = [];
    const done = await stage.wait(
      stage.client(QUICK).locker.admin.changeServers({
        onProgress: ({ state, servers }) => seen.push(`${state} ${servers.length}`),
      }),
    );
    expect(done).toMatchObject({ quorum: 2 });
    expect(seen).toContain("current 3");
    expect(await memberships(stage)).toEqual(["012", "012", "012"]);
    expect(lease.remainingMs).toBeGreaterThan(0);
    const refused = await stage.error(old.locker.acquire("other"));
    expect(refused).toMatchObject({ code: "DEPLOYMENT_MISMATCH" });
    expect(refused.message).toContain("the membership now has 3 backends and this client lists 1 of them");
    young.links[0]?.kill();
    await stage.time.advance(10_000);
    expect(lease.remainingMs).toBeGreaterThan(0);
    expect(await gets(stage, young.locker, "another")).toBeDefined();
  });

  // The new servers know neither the counter nor, by their clocks, a number like it. The runbook says so.
  test.fails("keeps tokens growing that an operator has raised", async () => {
    const { stage, old } = await oneInUse(3);
    const raised = (old.process.wallMs() + 1_000_000_000) * 1_000;
    await stage.wait(old.locker.admin.raiseToken("job", raised));
    const young = stage.client(QUICK);
    await change(stage, young);
    young.links[0]?.kill();
    expect((await gets(stage, young.locker)).token).toBeGreaterThan(raised);
  });

  test("waits for a new server that restarts just before it is needed, while locks are granted", async () => {
    const { stage } = await oneInUse(3);
    const [operator, young] = [stage.client(QUICK), stage.client(QUICK)];
    let leftMs = 0;
    let isDone = false;
    const onProgress: ChangeServersOptions["onProgress"] = ({ waitMs = 0 }) => (leftMs ||= waitMs);
    const changed = operator.locker.admin.changeServers({ onProgress }).then(() => (isDone = true));
    while (leftMs === 0) await stage.time.advance(10);
    await stage.time.advance(leftMs - 300);
    stage.memoryBackends[1]?.restart("lost");
    const options = { waitMs: 500, ttlMs: 1_000 };
    while (!isDone) {
      await stage.wait(young.locker.withLock("job", options, () => undefined));
      await stage.time.advance(100);
    }
    await changed;
  });

  test("waits a full quarantine again for a member that restarts before a step", async () => {
    const stage = createStage();
    await stage.wait(stage.client(QUICK).locker.withLock("warm", () => undefined));
    const changed = stage.client(QUICK).locker.admin.changeServers({ without: ["b1"] });
    await stage.time.advance(1_500);
    stage.memoryBackends[0]?.restart("lost");
    await stage.time.advance(QUICK.maxValidityMs);
    expect(await memberships(stage)).toEqual(["012", "012", "012"]);
    await stage.wait(changed);
  });

  test("is discovered by a client that was idle meanwhile, even if its only previous server is dead", async () => {
    const { stage } = await oneInUse(3);
    await warmSpares(stage, QUICK);
    const idle = stage.client(QUICK);
    await stage.wait(idle.locker.withLock("warm", () => undefined));
    await change(stage, stage.client(QUICK));
    idle.links[0]?.kill();
    expect(await tried(stage, idle.locker)).toBeDefined();
  });

  test("does not wait for a listed server that hangs while the one in use is briefly unreachable", async () => {
    const { stage } = await oneInUse(3);
    await warmSpares(stage, QUICK);
    const { locker, links } = await startedClient(stage, QUICK);
    links[1]?.hang();
    links[0]?.kill();
    void stage.time.sleep(100).then(() => links[0]?.revive());
    await stage.wait(locker.acquire("job", { ttlMs: 2_000, waitMs: 400 }));
  });

  test("goes from three to five, of which two may then be dead, and back", async () => {
    const stage = createStage({ n: 5 });
    await gets(stage, stage.client({ ...QUICK, of: [0, 1, 2] }).locker);
    const all = stage.client(QUICK);
    const tookMs = await stage.lasting(all.locker.admin.changeServers());
    expect(tookMs).toBeLessThan(20_000);
    expect(await memberships(stage)).toEqual(Array.from({ length: 5 }, () => "01234"));
    for (const link of all.links.slice(3)) link.kill();
    expect(await gets(stage, all.locker, "a")).toBeDefined();
    for (const link of all.links.slice(3)) link.revive();
    await change(stage, all, { without: ["b4", "b5"] });
    expect((await memberships(stage)).slice(0, 3)).toEqual(["012", "012", "012"]);
    expect(await gets(stage, stage.client({ ...QUICK, of: [0, 1, 2] }).locker, "b")).toBeDefined();
  });

  test("finishes only when a removed server knows of its removal", async () => {
    const stage = createStage();
    const { locker } = stage.client(QUICK);
    await stage.wait(locker.withLock("job", () => undefined));
    await stage.wait(locker.close());
    const leaving = stage.memoryBackends[2] as MemoryBackend;
    const { open } = leaving;
    let refusals = 5;
    const withoutNews: MemoryBackend["open"] = (deployment) => {
      const store = open(deployment);
      const swapMetadata: typeof store.swapMetadata = async (text, seen, origin) => {
        const membership = parseMetadata(text)?.membership;
        const isNews = membership !== undefined && parseMembership(membership)?.ids.length === 2;
        if (!isNews || refusals-- <= 0) return store.swapMetadata(text, seen, origin);
        throw new BackendError("BACKEND_DISCONNECTED", {
          backend: leaving.name,
          detail: "a test cut it off",
        });
      };
      return { ...store, swapMetadata };
    };
    Object.assign(leaving, { open: withoutNews });
    await change(stage, stage.client(QUICK), { without: ["b3"] });
    expect(await memberships(stage)).toEqual(["01", "01", "01"]);
  });

  test("commits no step before every member has prepared it, whichever write fails", async () => {
    for (let failing = 1, writes = Infinity; failing <= writes; failing++) {
      const stage = createStage({ n: 4 });
      const { locker } = stage.client({ ...QUICK, of: [0, 1, 2] });
      await stage.wait(locker.withLock("job", () => undefined).then(() => locker.close()));

      writes = 0;
      /** By the version of a step. */
      const preparedOn = new Map<number | undefined, Set<string>>();
      const preparedAtCommits: number[] = [];
      for (const backend of stage.memoryBackends) {
        const { open, name } = backend;
        const watched: MemoryBackend["open"] = (deployment) => {
          const store = open(deployment);
          const swapMetadata: typeof store.swapMetadata = async (text, seen, origin) => {
            if (++writes === failing)
              throw new BackendError("BACKEND_DISCONNECTED", { backend: name, detail: "a test cut it off" });
            const { membership = "", pending = "" } = parseMetadata(text) ?? {};
            const [stored, next] = [parseMembership(membership), parseMembership(pending)];
            if (next) preparedOn.set(next.version, new Set(preparedOn.get(next.version)).add(name));
            if (stored?.ids.length === 4) preparedAtCommits.push(preparedOn.get(stored.version)?.size ?? 0);
            return store.swapMetadata(text, seen, origin);
          };
          return { ...store, swapMetadata };
        };
        Object.assign(backend, { open: watched });
      }

      // If its very first requests fail, the command gives up.
      const client = stage.client(QUICK);
      await change(stage, client).catch(() => change(stage, client));
      expect(Math.min(...preparedAtCommits), `write ${failing} fails`).toBe(3);
    }
  });

  test("replaces a dead server, after which each server may restart empty", async () => {
    const stage = createStage({ n: 4 });
    const old = stage.client({ ...QUICK, of: [0, 1, 2] });
    const lease = await gets(stage, old.locker);
    const young = stage.client({ ...QUICK, of: [0, 1, 3] });
    expect(await tried(stage, young.locker)).toBeUndefined();
    expect((await stage.error(young.locker.admin.changeServers())).message).toContain("1 of 3 are missing");
    await change(stage, young, { othersAreStopped: true });
    expect(lease.remainingMs).toBeGreaterThan(0);
    await stage.wait(lease.release());
    const next = await gets(stage, young.locker);
    for (const i of [3, 0, 1]) {
      stage.memoryBackends[i]?.restart("lost");
      await stage.time.advance(10_000);
      expect(next.remainingMs).toBeGreaterThan(0);
      expect(await tried(stage, young.locker, `after ${i}`)).toBeDefined();
    }
  });

  test("lets clients keep listing a dead server that was removed, even if others use it later", async () => {
    const stage = createStage({ n: 3 });
    await stage.wait(stage.client(QUICK).locker.withLock("warm", () => undefined));
    const [operator, young] = [stage.client(QUICK), stage.client(QUICK)];
    for (const { links } of [operator, young]) links[2]?.kill();
    await change(stage, operator, { without: ["b3"], othersAreStopped: true });
    await gets(stage, young.locker);
    stage.memoryBackends[2]?.restart("lost");
    await gets(stage, stage.client({ ...QUICK, of: [2] }).locker, "staging");
    young.links[2]?.revive();
    await stage.time.advance(1_000);
    await gets(stage, young.locker, "later");
  });

  test("adds a server although the list still names a dead one that left before", async () => {
    const stage = createStage({ n: 4 });
    await stage.wait(stage.client({ ...QUICK, of: [0, 1] }).locker.withLock("warm", () => undefined));
    await change(stage, stage.client({ ...QUICK, of: [0, 2] }), { othersAreStopped: true });
    const operator = stage.client(QUICK);
    operator.links[1]?.kill();
    await change(stage, operator, { without: ["b2"] });
    expect((await memberships(stage))[3]).toBe("023");
  });

  test("replaces the only server, and a lock from before has no second holder", async () => {
    const stage = createStage({ n: 2 });
    const [running, young] = [stage.client(QUICK), stage.client({ ...QUICK, of: [1] })];
    await stage.wait(running.locker.withLock("warm", () => undefined));
    const lease = await tried(stage, running.locker);
    const changing = stage.client(QUICK).locker.admin.changeServers({ without: ["b1"] });
    while (lease !== undefined && lease.remainingMs > 0) {
      expect(await tried(stage, young.locker)).toBeUndefined();
      await stage.time.advance(10);
    }
    await stage.wait(changing);
    expect(await tried(stage, young.locker)).toBeDefined();
  });

  test("keeps a single holder even if all servers on a stale endpoint list lose their data", async () => {
    const stage = createStage({ n: 4 });
    makeVolatile(stage);
    const long = { ttlMs: 30_000, maxValidityMs: 30_000, clockSkewMs: 0, waitMs: 10_000 };
    const old = { ...long, of: [0, 1, 3] };
    await stage.wait(stage.client(old).locker.withLock("warm", () => undefined));
    await change(stage, stage.client(long), { without: ["b4"] });
    const holder = stage.client({ ...long, of: [0, 1, 2] });
    const lease = await stage.wait(holder.locker.acquire("job"));
    for (const link of holder.links) link.hang();
    for (const i of [0, 1]) stage.memoryBackends[i]?.restart("lost");
    expect((await stage.error(stage.client(old).locker.acquire("job"))).code).toBe("QUARANTINED");
    expect(lease.remainingMs).toBeGreaterThan(0);
  });

  test("makes servers known by their new names", async () => {
    const stage = createStage({ n: 3 });
    await gets(stage, stage.client(QUICK).locker, "kept");
    const renamed = (): Locker =>
      createLocker({
        ...QUICK,
        ttlMs: 1_000,
        waitMs: 10_000,
        backends: stage.memoryBackends.map((each) => ({ ...each, name: `${each.name}.example`, client: {} })),
        system: stage.time.process(),
      });
    await stage.wait(renamed().withLock("job", () => undefined));
    const { steps } = await stage.wait(renamed().admin.planServerChange());
    expect(steps).toMatchObject([{ servers: ["b1.example", "b2.example", "b3.example"] }]);
    await stage.wait(renamed().admin.changeServers());
    for (const memory of stage.memoryBackends) {
      memory.restart("lost");
      await stage.wait(renamed().withLock("job", () => undefined));
      await stage.time.advance(10_000);
    }
  });

  test("gives no vote to a new server that got the name of one in use, until that one has another name", async () => {
    const stage = createStage({ n: 3 });
    const lease = await gets(stage, named(stage, { redis: 0 }));
    const young = named(stage, { "redis-old": 0, redis: 1, third: 2 });
    for (let i = 0; i < 8; i++) {
      expect(await tried(stage, young)).toBeUndefined();
      await stage.time.advance(1_000);
    }
    expect(lease.remainingMs).toBeGreaterThan(0);
    await stage.wait(lease.release());
    await stage.wait(young.admin.changeServers());
    expect(await memberships(stage)).toEqual(["012", "012", "012"]);
  });

  test("does nothing for a client that uses other names for the servers on its own host", async () => {
    const stage = createStage({ n: 3 });
    await stage.wait(
      named(stage, { "localhost:1": 0, "localhost:2": 1, "localhost:3": 2 }).withLock("job", () => undefined),
    );
    const other = named(stage, { "127.0.0.1:1": 0, "::1:2": 1, "[::1]:3": 2 });
    expect((await stage.wait(other.admin.planServerChange())).steps).toEqual([]);
  });

  test("does not admit another host's local server, which is also called localhost", async () => {
    const stage = createStage({ n: 4 });
    const onMachine = async (host: string, own: number): Promise<void> => {
      const name = vi.spyOn(os, "hostname").mockReturnValue(host);
      syncBuiltinESMExports();
      const locker = named(stage, { "localhost:1": own, "b:1": 1, "c:1": 2 });
      name.mockRestore();
      syncBuiltinESMExports();
      await stage.wait(locker.withLock("job", () => undefined));
    };
    await onMachine("first", 0);
    await onMachine("second", 3);
    expect(await memberships(stage)).toEqual(["012", "012", "012", undefined]);
  });

  test("records in one step that two servers have swapped their names", async () => {
    const stage = createStage({ n: 3 });
    await stage.wait(named(stage, { a: 0, b: 1, c: 2 }).withLock("job", () => undefined));
    const swapped = named(stage, { a: 1, b: 0, c: 2 });
    expect((await stage.wait(swapped.admin.planServerChange())).steps).toHaveLength(1);
    await stage.wait(swapped.admin.changeServers());
    expect((await stage.wait(swapped.admin.planServerChange())).steps).toEqual([]);
  });

  test("keeps a server that has since taken the name of a stopped one", async () => {
    const stage = createStage({ n: 3 });
    await stage.wait(named(stage, { a: 0, b: 1, c: 2 }).withLock("job", () => undefined));
    const left = named(stage, { a: 1 });
    expect((await stage.wait(left.admin.planServerChange())).steps.at(-1)).toEqual({
      servers: ["a"],
      quorum: 1,
    });
    await stage.wait(left.admin.changeServers({ othersAreStopped: true }));
    await stage.wait(left.withLock("job", () => undefined));
    expect((await stage.wait(left.admin.planServerChange())).steps).toEqual([]);
  });

  test("gives up if a member stays silent", async () => {
    const stage = createStage({ n: 3 });
    const client = await startedClient(stage, QUICK);
    client.links[1]?.kill();
    const error = await stage.error(client.locker.admin.changeServers({ without: ["b3"] }));
    expect(error).toMatchObject({ backend: "b2" });
    expect(await memberships(stage)).toEqual(["012", "012", "012"]);
  });

  test.each([
    ["BACKEND_AUTH", 0],
    ["BACKEND_NOT_CONNECTED", 2],
  ] as const)(
    "gives up on a member that fails with %s during the change, after %i minutes",
    async (code, minutes) => {
      const { stage, locker, links } = await startedStage();
      const onProgress = (): void =>
        links[0]?.refuse(new BackendError(code, { backend: "b1", detail: "no" }));
      const changing = locker.admin.changeServers({ without: ["b3"], onProgress });
      expect((await stage.lasting(changing)) / 60_000).toBeCloseTo(minutes, 0);
      await expect(changing).rejects.toMatchObject({ code, backend: "b1" });
    },
  );

  test("gives up if the membership can't be restored on a member that has lost it", async () => {
    const { stage } = await startedStage();
    stage.memoryBackends[0]?.restart("lost");
    const admin = alteredAdmin(stage, (store) => ({
      swapMetadata: (text, ...rest) =>
        parseMetadata(text)?.membership === undefined
          ? store.swapMetadata(text, ...rest)
          : failWith("BACKEND_REFUSED"),
    }));
    expect(await stage.error(admin.changeServers())).toMatchObject({
      code: "BACKEND_NOT_A_MEMBER",
      backend: "b1",
    });
  });

  test("asks a server again to save the membership if the request times out", async () => {
    const { stage } = await startedStage();
    const save = vi.fn(async () => true).mockReturnValueOnce(new Promise(() => undefined));
    await stage.wait(alteredAdmin(stage, () => ({ save })).changeServers());
    expect(save).toHaveBeenCalledTimes(2);
  });

  test.each([
    ["finishes a later", 1],
    ["drops an outdated", 0],
  ])("gives a twin its own id back, and %s step that is pending there", async (_, ahead) => {
    const { stage } = await startedStage();
    const [first, last] = [await storedOn(stage, 0), await storedOn(stage, 2)];
    const step = { ...last, version: last.version + ahead, changeId: "step" };
    await overwrite(stage, 2, first, { ...step, self: "pending" });
    await change(stage, stage.client());
    expect(await storedOn(stage, 2)).toEqual(ahead > 0 ? step : last);
  });

  test("refuses to go on with only a server that was removed earlier", async () => {
    const { stage, ...client } = await startedStage(QUICK);
    await change(stage, client, { without: ["b3"] });
    const { locker, links } = stage.client(QUICK);
    for (const link of links.slice(0, 2)) link.kill();
    const error = await stage.error(
      locker.admin.changeServers({ without: ["b1", "b2"], othersAreStopped: true }),
    );
    expect(error.message).toContain("at least one current member");
  });

  test("refuses servers that don't know whether their bootstrap has reached all members", async () => {
    const { stage } = await startedStage();
    for (const i of [0, 1]) await overwrite(stage, i, { ...(await storedOn(stage, i)), version: 1 });
    expect((await stage.error(stage.client({ of: [0, 1] }).locker.admin.changeServers())).message).toContain(
      "bootstrap is not complete",
    );
  });

  test("refuses an unknown name, all servers at once, and new servers", async () => {
    const stage = createStage({ n: 3 });
    const { locker } = stage.client(QUICK);
    expect((await stage.error(locker.admin.changeServers())).code).toBe("INVALID_OPTION");
    await stage.wait(locker.withLock("job", () => undefined));
    for (const without of [["b9"], ["b1", "b2", "b3"]]) {
      expect((await stage.error(locker.admin.changeServers({ without }))).message).toContain(
        "option without must be",
      );
    }
  });
});

/**
 * Runs a client's command until server `target` stores a membership that includes it, then kills the process.
 */
async function interruptChange(stage: Stage, of: readonly number[], target: number): Promise<void> {
  const client = stage.client({ ...QUICK, of });
  for (const link of client.links.slice(0, -1)) link.setDelay({ toMs: [30, 30], backMs: [30, 30] });
  client.locker.admin.changeServers().catch(() => undefined);
  const isMember = async (): Promise<boolean> =>
    (await memberships(stage))[target]?.includes(`${target}`) === true;
  for (let i = 0; i < 6_000 && !(await isMember()); i++) await stage.time.advance(5);
  for (const link of client.links) link.kill();
  client.process.crash();
}

/** True once the first two servers store a pending membership of only the first server. */
async function isRevertPending({ memoryBackends }: Stage): Promise<boolean> {
  const peeks = memoryBackends
    .slice(0, 2)
    .map((memory) => openSession(memory, { ...ANY_DEPLOYMENT, ...QUICK }).peek());
  const pendings = (await Promise.all(peeks)).map((reply) => "identity" in reply && reply.identity.pending);
  return pendings.every(
    (pending) => typeof pending === "string" && parseMembership(pending)?.ids.length === 1,
  );
}

describe("an interrupted change", () => {
  test("is finished before the operator reverts it, because a client may have seen it", async () => {
    const { stage, old } = await oneInUse(3);
    const two = stage.client({ ...QUICK, of: [0, 1] });
    await change(stage, two);
    await interruptChange(stage, [0, 1, 2], 2);
    expect(await memberships(stage)).toEqual(["01", "01", "012"]);
    const back = stage.client({ ...QUICK, of: [0, 1] });
    for (const link of back.links) link.setDelay({ toMs: [40, 40], backMs: [40, 40] });
    let isOver = false;
    const going = back.locker.admin.changeServers({ without: ["b2"] }).then(
      () => (isOver = true),
      () => (isOver = true),
    );
    while (!isOver && !(await isRevertPending(stage))) await stage.time.advance(5);
    const young = stage.client(QUICK);
    young.links[0]?.kill();
    await gets(stage, young.locker);
    for (let i = 0; i < 20; i++) {
      expect(await tried(stage, old.locker), (await memberships(stage)).join()).toBeUndefined();
      await stage.time.advance(50);
    }
    await stage.wait(going);
  });

  test("is finished by a command with another list, and no lock has two holders meanwhile", async () => {
    const { stage } = await oneInUse(4);
    await interruptChange(stage, [0, 1], 1);
    await stage.time.advance(10_000);
    const [right, typo] = [stage.client({ ...QUICK, of: [0, 2, 3] }), stage.client({ ...QUICK, of: [0, 1] })];
    let isDone = false;
    const changing = right.locker.admin
      .changeServers({ othersAreStopped: true })
      .finally(() => (isDone = true));
    let wrong: Lease | undefined;
    for (let i = 0; i < 3_000 && !isDone; i++) {
      await stage.time.advance(10);
      if (wrong === undefined || wrong.remainingMs === 0) wrong = await tried(stage, typo.locker);
      const other = await tried(stage, right.locker);
      expect(other !== undefined && wrong !== undefined && wrong.remainingMs > 0).toBe(false);
      if (other !== undefined) await stage.wait(other.release());
    }
    await stage.wait(changing);
    expect((await memberships(stage))[0]).toBe("023");
  });

  test("resumes in either direction after the command is killed at any moment", async () => {
    for (let atMs = 200; atMs < 9_000; atMs += 550) {
      const { stage, old } = await oneInUse(3);
      const client = stage.client(QUICK);
      client.locker.admin.changeServers().catch(() => undefined);
      await stage.time.advance(atMs);
      for (const link of client.links) link.kill();
      client.process.crash();
      const back = atMs % 1_100 < 550;
      await change(stage, stage.client(QUICK), back ? { without: ["b2", "b3"] } : {});
      expect((await memberships(stage))[0], `${atMs}`).toBe(back ? "0" : "012");
      if (back) expect(await gets(stage, old.locker)).toBeDefined();
    }
  });
});

describe("a command that slept while another one ran", () => {
  test("is refused even if it had already read the servers for its step", async () => {
    const { stage } = await oneInUse(3);
    const [first] = stage.memoryBackends as readonly [MemoryBackend];
    const { open } = first;
    const laterCommand = openSession(first, { ...ANY_DEPLOYMENT, ...QUICK });
    let isOvertaken = false;
    const openOvertaken: MemoryBackend["open"] = (deployment) => {
      const store = open(deployment);
      return {
        ...store,
        async swapMetadata(text, ...rest) {
          if (!isOvertaken && parseMetadata(text)?.pending !== undefined) {
            isOvertaken = true;
            const { identity } = await laterCommand.status();
            const expected = { ...identity, membership: identity.membership, pending: undefined };
            const next = { membership: identity.membership, pending: undefined };
            await laterCommand.updateMembership({ ballot: 2n ** 52n, expected, next });
          }
          return store.swapMetadata(text, ...rest);
        },
      };
    };
    Object.assign(first, { open: openOvertaken });

    const error = await stage.error(stage.client(QUICK).locker.admin.changeServers());
    expect(error.message).toContain("another change-servers command has taken over");
    expect((await memberships(stage))[0]).toBe("0");
  });

  test("is refused by the servers, and leaves one holder", async () => {
    const { stage } = await oneInUse(5);
    const sleeper = stage.client({ ...QUICK, of: [0, 3, 4] });
    const first = sleeper.locker.admin.changeServers().then(
      () => "done",
      (error: Error) => error.message,
    );
    await stage.time.advance(1_000);
    sleeper.process.stall(60_000);
    await stage.time.advance(10_000);
    const other = stage.client({ ...QUICK, of: [0, 1, 2] });
    await change(stage, other);
    const lease = await gets(stage, other.locker);
    await stage.time.advance(60_000);
    expect(await stage.wait(first)).not.toBe("done");
    for (let i = 0; i < 5; i++) {
      expect(await tried(stage, stage.client({ ...QUICK, of: [0, 3, 4] }).locker)).toBeUndefined();
      await stage.time.advance(3_000);
    }
    expect(lease.remainingMs).toBeGreaterThan(0);
  });
});

describe("a bootstrap", () => {
  test("by two lists at once has one holder", async () => {
    for (let offset = -60; offset <= 60; offset += 4) {
      const stage = createStage({ n: 3, seed: offset + 100 });
      const clients = [stage.client({ ...QUICK, of: [0] }), stage.client(QUICK)];
      for (const link of clients.flatMap(({ links }) => links))
        link.setDelay({ toMs: [1, 5], backMs: [1, 5] });
      const later = async ({ locker }: Client, ms: number): Promise<Lease | undefined> => {
        await stage.time.sleep(ms);
        return locker.acquire("job", { keepAlive: true, waitMs: 1_500 }).catch(() => undefined);
      };
      const [one, three] = clients as [Client, Client];
      const starting = [later(one, Math.max(0, offset)), later(three, Math.max(0, -offset))];
      const leases = await stage.wait(Promise.all(starting));
      const held = leases.filter((lease) => lease !== undefined && lease.remainingMs > 0);
      expect(held, `offset ${offset}: ${(await memberships(stage)).join()}`).toHaveLength(1);
    }
  });

  test("by two names at once has one holder, and each server is known by one name afterwards", async () => {
    for (let seed = 0; seed < 20; seed++) {
      const stage = createStage({ n: 3, seed });
      const lockers = ["a", "b", "a", "b"].map((suffix) => {
        const link = (each: MemoryBackend): FaultyBackend =>
          faulty({ ...each, name: each.name + suffix, client: {} }, stage.time);
        const backends = stage.memoryBackends.map(link);
        for (const each of backends) each.setDelay({ toMs: [1, 20], backMs: [1, 20] });
        return createLocker({ ...QUICK, ttlMs: 1_000, backends, system: stage.time.process() });
      });
      const starting = lockers.map((locker) =>
        tryWithDetails(locker, "job", { keepAlive: true }).catch(() => undefined),
      );
      const seen = await stage.wait(Promise.all(starting));
      const held = seen.filter((each) => each?.acquired === true && each.remainingMs > 0);
      expect(held.length, `seed ${seed}`).toBeLessThan(2);
      for (const locker of lockers)
        await stage.wait(locker.withLock("other", { waitMs: 5_000 }, () => undefined));
      expect(await memberships(stage), `seed ${seed}`).toEqual(["012", "012", "012"]);
    }
  });

  test("that some servers missed binds nobody", async () => {
    const stage = createStage({ n: 3 });
    const three = stage.client({ ...QUICK, waitMs: 500 });
    three.links[1]?.kill();
    three.links[2]?.kill();
    expect((await stage.error(three.locker.acquire("a"))).code).toBe("NO_QUORUM");
    expect(await gets(stage, stage.client({ ...QUICK, of: [0] }).locker)).toBeDefined();
  });

  test("that was never complete gives no second holder when the server in use restarts empty", async () => {
    const stage = createStage({ n: 3 });
    makeVolatile(stage);
    const [one, three] = [stage.client({ ...QUICK, of: [0] }), stage.client(QUICK)];
    // The first client takes the server between the other client's probe and its bootstrap.
    three.links[0]?.setDelay({ toMs: [50, 50], backMs: [1, 1] });
    const starting = three.locker.acquire("warm", { waitMs: 1_500 }).then((lease) => lease.release());
    await stage.time.advance(1_200);
    await stage.wait(one.locker.withLock("warm", () => undefined));
    await stage.wait(Promise.allSettled([starting]));
    expect(await memberships(stage)).toEqual(["0", "012", "012"]);
    const lease = await gets(stage, one.locker);
    three.links[0]?.setDelay({ toMs: [1, 1], backMs: [1, 1] });
    stage.memoryBackends[0]?.restart("lost");
    for (let i = 0; i < 50; i++) {
      const other = await tried(stage, three.locker);
      expect(other !== undefined && lease.remainingMs > 0).toBe(false);
      await stage.time.advance(10);
    }
  });

  test("happens again when a test flushes the only server", async () => {
    const stage = createStage({ n: 1 });
    const { locker } = stage.client(QUICK);
    for (let i = 0; i < 3; i++) {
      expect(await stage.lasting(locker.withLock("job", () => undefined))).toBeLessThan(100);
      stage.memoryBackends[0]?.restart("lost");
    }
  });
});

describe("two of three servers that are empty, while the third is dead", () => {
  test("get the membership from a client that holds a lease", async () => {
    const stage = createStage({ n: 3 });
    const client = stage.client(QUICK);
    await gets(stage, client.locker);
    client.links[0]?.kill();
    for (const i of [1, 2]) stage.memoryBackends[i]?.restart("lost");
    expect(await gets(stage, client.locker, "other")).toBeDefined();
  });

  test.each([1_000, 700_000])(
    "get the membership from an operator after %i ms, as the error advises",
    async (outageMs) => {
      const stage = createStage({ n: 3 });
      const client = stage.client(QUICK);
      await stage.wait(client.locker.withLock("job", () => undefined));
      for (const link of client.links) link.kill();
      for (const i of [1, 2]) stage.memoryBackends[i]?.restart("lost");
      await stage.time.advance(outageMs);
      for (const i of [1, 2]) client.links[i]?.revive();
      const young = stage.client(QUICK);
      young.links[0]?.kill();
      for (const { locker } of [client, young]) {
        const error = await stage.error(locker.acquire("job", { waitMs: 20_000 }));
        expect(error.message).toContain("quorum-lock init --force");
      }
      expect((await stage.wait(young.locker.admin.bootstrap())).outcome).toBe("in-use");
      await stage.wait(young.locker.admin.bootstrap({ force: true }));
      for (const { locker } of [client, young]) await stage.wait((await gets(stage, locker)).release());
    },
  );

  test("do not get the membership from a client that was suspended between its request and the reply", async () => {
    for (let asleepAt = 0; asleepAt < 700; asleepAt += 20) {
      const stage = createStage({ n: 3 });
      const client = stage.client(QUICK);
      await gets(stage, client.locker);
      for (const link of client.links) link.setDelay({ toMs: [5, 5], backMs: [20, 20] });
      await stage.time.advance(asleepAt);
      client.process.suspend(700_000);
      await stage.time.advance(1_000);
      for (const i of [1, 2]) stage.memoryBackends[i]?.restart("lost");
      client.links[0]?.kill();
      await stage.time.advance(699_000);
      const error = await stage.error(client.locker.acquire("other", { waitMs: 20_000 }));
      expect(error.message, `asleep at ${asleepAt}`).toContain("quorum-lock init --force");
    }
  });

  test("do not get the previous membership from a server that was never a member", async () => {
    const stage = createStage({ n: 4 });
    makeVolatile(stage);
    await stage.wait(stage.client({ ...QUICK, of: [0] }).locker.withLock("warm", () => undefined));
    await warmSpares(stage, { ...QUICK, of: [0, 1] });
    await stage.wait(stage.client({ ...QUICK, of: [0, 1] }).locker.withLock("job", () => undefined));
    const present = stage.client({ ...QUICK, of: [0, 2, 3] });
    await change(stage, present);
    const lease = await gets(stage, present.locker);
    stage.memoryBackends[0]?.restart("lost");
    const old = stage.client({ ...QUICK, of: [0, 1] }).locker;
    for (let i = 0; i < 5; i++) {
      expect(await tried(stage, old)).toBeUndefined();
      await stage.time.advance(1_000);
    }
    expect(lease.remainingMs).toBeGreaterThan(0);
  });
});
