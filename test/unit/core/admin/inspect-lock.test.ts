import { expect, test } from "vitest";
import { startedClient, startedStage } from "../locker/stage.js";

const forever = (): Promise<never> => new Promise(() => undefined);

test("counts the permits in use, up to the last one", async () => {
  const { stage, locker } = await startedStage({ label: "web-1" });
  const semaphore = locker.semaphore("s", { permits: 100 });
  for (let i = 0; i < 100; i++) await stage.wait(semaphore.acquire());
  const report = await stage.wait(locker.admin.inspect("s"));
  expect(report).toMatchObject({ state: "held", plainState: "free", readers: [], writers: [] });
  expect(report.permits).toHaveLength(100);
  expect(report.permits.at(-1)).toMatchObject({ state: "held", keys: ["s#permit-100"], label: "web-1" });
});

test("doesn't take 16 readers with the same label for a writer", async () => {
  const { stage, locker } = await startedStage();
  for (let i = 0; i < 16; i++) {
    void stage.client({ label: "web!" }).locker.readWriteLock("rw").withRead(forever);
    await stage.time.advance(100);
  }
  const { state, readers, writers } = await stage.wait(locker.admin.inspect("rw"));
  expect([state, readers.length, writers]).toEqual(["held", 16, []]);
});

test.each([1_000, 120_000])("tells a waiting writer from one that writes, at ttlMs = %i", async (ttlMs) => {
  const { stage, locker, events } = await startedStage({ label: "web" });
  const other = await startedClient(stage, { label: "web" });
  void other.locker.readWriteLock("rw").withRead(() => stage.time.sleep(500));
  await stage.time.advance(100);
  void locker.readWriteLock("rw").withWrite({ ttlMs }, forever);
  await stage.time.advance(100);
  expect(await stage.wait(locker.admin.inspect("rw"))).toMatchObject({
    readers: [{ state: "held" }],
    writers: [{ state: "partial", token: undefined }],
  });

  await stage.time.advance(1_000);
  const { token, ownerHash } = events("acquired")[0] ?? expect.fail("no writer");
  expect(await stage.wait(locker.admin.inspect("rw"))).toMatchObject({
    state: "held",
    readers: [],
    writers: [{ state: "held", label: "web", token, ownerHash }],
  });
});

test("doesn't count an orphan, but counts a permit that a silent backend may confirm", async () => {
  const { stage, locker, links } = await startedStage();
  await stage.session(0).acquire({ key: "s#permit-1", owner: "other", ttlMs: 50_000, proposal: 1n });
  expect(await stage.wait(locker.admin.inspect("s"))).toMatchObject({ state: "free", permits: [] });
  links[1]?.kill();
  expect(await stage.wait(locker.admin.inspect("s"))).toMatchObject({
    state: "unknown",
    permits: [{ state: "unknown" }],
  });
});

test("reads only the key itself if it is too long to name a semaphore", async () => {
  const { stage, locker, links } = await startedStage();
  const reads = (): number => links[0]?.calls.read ?? NaN;
  const before = reads();
  expect(await stage.wait(locker.admin.inspect("k".repeat(512)))).toMatchObject({
    state: "free",
    permits: [],
  });
  expect(reads() - before).toBe(1);
});
