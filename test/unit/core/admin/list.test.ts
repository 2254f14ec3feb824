import { describe, expect, test } from "vitest";
import { BackendError, InvalidOptionError } from "../../../../src/index.js";
import { type KeyListing, type KeyReport } from "../../../../src/core/admin/index.js";
import { createStage, startedStage } from "../locker/stage.js";

async function all(listing: KeyListing): Promise<readonly KeyReport[]> {
  const reports: KeyReport[] = [];
  for await (const report of listing) reports.push(report);
  return reports;
}

const summarize = (reports: readonly KeyReport[]): readonly string[] =>
  reports.map(({ key, state }) => `${key} ${state}`).sort();
const outcomes = (listing: KeyListing): readonly string[] =>
  listing.coverage.backends.map(({ outcome }) => outcome);

describe("list", () => {
  test("reports every key with a live lock once, with the prefix, in its state", async () => {
    const { stage, locker } = await startedStage();
    await stage.wait(locker.acquire("a:1"));
    await stage.wait(locker.acquire("a:2"));
    await stage.wait(locker.acquire("b:1"));
    await stage.wait((await stage.wait(locker.acquire("a:3"))).release());
    // Of some attempt that died.
    await stage.session(1).acquire({ key: "a:4", owner: "dead", ttlMs: 1_000, proposal: 1n });
    const listing = locker.admin.list({ prefix: "a:" });
    expect(listing.coverage.complete).toBe(false);
    expect(outcomes(listing)).toEqual(["unfinished", "unfinished", "unfinished"]);
    expect(summarize(await stage.wait(all(listing)))).toEqual(["a:1 held", "a:2 held", "a:4 orphan"]);
    expect(listing.coverage).toMatchObject({ keys: 3, truncated: false, complete: true });
    expect(outcomes(listing)).toEqual(["listed", "listed", "listed"]);
    expect(summarize(await stage.wait(all(locker.admin.list())))).toHaveLength(4);
  });

  test("leaves out a lock that is released while it lists", async () => {
    const { stage, locker, links } = await startedStage();
    await stage.wait(locker.acquire("stays", { ttlMs: 60_000, keepAlive: false }));
    await stage.wait(locker.acquire("goes", { ttlMs: 60_000, keepAlive: false }));
    for (const link of links) link.setDelay({ toMs: [0, 0], backMs: [10, 10] });
    const listing = locker.admin.list();
    const reports = all(listing);
    while (links[0]?.calls.list === 0) await stage.time.advance(1);
    await stage.time.advance(1);
    for (const i of links.keys()) await stage.session(i).forceRelease("goes");
    expect(summarize(await stage.wait(reports))).toEqual(["stays held"]);
  });

  test("doesn't count a backend that fails before it can show that it has lost no data meanwhile", async () => {
    const { stage, locker, links } = await startedStage();
    await stage.wait(locker.acquire("key", { ttlMs: 60_000, keepAlive: false }));
    const listing = locker.admin.list();
    const reports = listing[Symbol.asyncIterator]();
    await stage.wait(reports.next());
    for (const link of links.slice(1)) link.kill();
    await stage.wait(reports.next());
    expect(listing.coverage.complete).toBe(false);
  });

  test("rejects, and blames no backend, if the locker is closed while it waits for a page", async () => {
    const { stage, locker, links } = await startedStage();
    for (const link of links) link.setDelay({ toMs: [0, 0], backMs: [10, 10] });
    const listing = locker.admin.list();
    const reports = all(listing);
    while (links[0]?.calls.list === 0) await stage.time.advance(1);
    expect((await stage.error(Promise.all([reports, locker.close()]))).code).toBe("CLOSED");
    expect(outcomes(listing)).not.toContain("fault");
  });

  test("finds more keys than fit on a page, and stops at the limit and says so", async () => {
    const { stage, locker } = await startedStage();
    const keys = Array.from({ length: 1_203 }, (_, i) => `k${i}`);
    await stage.wait(
      Promise.all(keys.map((key) => locker.acquire(key, { ttlMs: 60_000, keepAlive: false }))),
    );
    const whole = locker.admin.list();
    expect(new Set((await stage.wait(all(whole))).map(({ key }) => key))).toEqual(new Set(keys));
    expect(whole.coverage).toMatchObject({ keys: 1_203, truncated: false, complete: true });
    const exact = locker.admin.list({ limit: 1_203 });
    expect(await stage.wait(all(exact))).toHaveLength(1_203);
    expect(exact.coverage).toMatchObject({ truncated: false, complete: true });
    const cut = locker.admin.list({ limit: 700 });
    expect(await stage.wait(all(cut))).toHaveLength(700);
    expect(cut.coverage).toMatchObject({ keys: 700, truncated: true, complete: false });
  });

  test("is complete with one of three silent, and not with two; each costs one deadline, not one for every key", async () => {
    const { stage, locker, links } = await startedStage();
    for (let i = 0; i < 200; i++)
      await stage.wait(locker.acquire(`k${i}`, { ttlMs: 60_000, keepAlive: false }));
    links[0]?.hang();
    const one = locker.admin.list();
    const asked = all(one);
    expect(await stage.lasting(asked)).toBeLessThan(520);
    expect((await asked).map(({ state }) => state)).toEqual(new Array<string>(200).fill("held"));
    expect(outcomes(one)).toEqual(["fault", "listed", "listed"]);
    expect(one.coverage.complete).toBe(true);
    expect(one.coverage.backends[0]).toMatchObject({ error: { code: "BACKEND_TIMEOUT" } });
    links[1]?.kill();
    const two = locker.admin.list();
    const reports = await stage.wait(all(two));
    expect(reports.map(({ state }) => state)).toEqual(new Array<string>(200).fill("unknown"));
    expect(outcomes(two)).toEqual(["fault", "fault", "listed"]);
    expect(two.coverage.complete).toBe(false);
  });

  test("stops asking a backend that goes silent during the listing", async () => {
    const { stage, locker, links } = await startedStage();
    for (let i = 0; i < 300; i++)
      await stage.wait(locker.acquire(`k${i}`, { ttlMs: 60_000, keepAlive: false }));
    const listing = locker.admin.list();
    const first = await stage.wait(listing[Symbol.asyncIterator]().next());
    expect(first.done).toBe(false);
    links[0]?.hang();
    const rest = all(listing);
    expect(await stage.lasting(rest)).toBeLessThan(520);
    expect(await rest).toHaveLength(299);
    expect(outcomes(listing)).toEqual(["fault", "listed", "listed"]);
    expect(listing.coverage.complete).toBe(true);
  });

  test("does not count a backend that cannot list, or one that may have lost data", async () => {
    const { stage, locker, links } = await startedStage();
    await stage.wait(locker.acquire("key"));
    links[0]?.refuse(new BackendError("BACKEND_UNSUPPORTED", { backend: "b1", detail: "it cannot list" }));
    stage.memoryBackends[1]?.restart("lost");
    const listing = locker.admin.list();
    await stage.wait(all(listing));
    expect(outcomes(listing)).toEqual(["fault", "blank", "listed"]);
    expect(listing.coverage.complete).toBe(false);
  });

  test("does not count a backend that may have lost data during the listing", async () => {
    const { stage, locker } = await startedStage();
    await stage.wait(locker.acquire("one", { ttlMs: 60_000, keepAlive: false }));
    await stage.wait(locker.acquire("two", { ttlMs: 60_000, keepAlive: false }));
    const listing = locker.admin.list();
    const keys = listing[Symbol.asyncIterator]();
    await stage.wait(keys.next());
    stage.memoryBackends[0]?.restart("kept");
    stage.memoryBackends[1]?.restart("kept");
    expect((await stage.wait(keys.next())).done).toBe(false);
    expect((await stage.wait(keys.next())).done).toBe(true);
    expect(outcomes(listing)).toEqual(["quarantined", "quarantined", "listed"]);
    expect(listing.coverage.complete).toBe(false);
  });

  test("terminates even if a backend's listing never does", async () => {
    const { stage, ...client } = await startedStage();
    await stage.wait(client.locker.acquire("key"));
    const [first] = stage.memoryBackends;
    const open = first?.open.bind(first);
    if (first === undefined || open === undefined) throw new TypeError("no backend");
    Object.assign(first, {
      open: (deployment: Parameters<typeof open>[0]) => ({
        ...open(deployment),
        list: async () => Promise.resolve({ keys: ["key"], next: "7" }),
      }),
    });
    const { locker } = stage.client();
    const listing = locker.admin.list();
    expect(summarize(await stage.wait(all(listing)))).toEqual(["key held"]);
    expect(outcomes(listing)).toEqual(["fault", "listed", "listed"]);
    expect(listing.coverage.backends[0]).toMatchObject({ error: { message: /does not end/ } });
  });

  test.each([
    { limit: 0 },
    { limit: 1.5 },
    { limit: 1_000_001 },
    { limit: Number.NaN },
    { limit: "5" as unknown as number },
    { prefix: 5 as unknown as string },
    { prefix: "\ud800" },
    { prefix: "x".repeat(513) },
    { prefx: "a" } as object,
  ])("refuses the options %j", async (options) => {
    const stage = createStage();
    const { locker } = stage.client();
    expect(() => locker.admin.list(options)).toThrow(InvalidOptionError);
  });
});
