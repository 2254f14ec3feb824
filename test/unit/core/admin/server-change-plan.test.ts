import { expect, test } from "vitest";
import { openSession } from "../../../../src/core/store/session.js";
import { ANY_DEPLOYMENT, createStage, startedStage } from "../locker/stage.js";
import { alteredAdmin } from "./altered-admin.js";

const QUICK = { maxValidityMs: 2_000, clockSkewMs: 0 } as const;

test("reports a pending step, even if the members already match the endpoint list", async () => {
  const stage = createStage({ n: 3 });
  const { locker } = stage.client(QUICK);
  await stage.wait(locker.withLock("job", () => undefined));
  const sessions = stage.memoryBackends.map((memory) => openSession(memory, { ...ANY_DEPLOYMENT, ...QUICK }));
  const pendings = async (): Promise<readonly (string | undefined)[]> =>
    (await Promise.all(sessions.map((session) => session.peek()))).map((seen) =>
      "identity" in seen ? seen.identity.pending : undefined,
    );
  const cutOff = stage.client(QUICK);
  for (const link of cutOff.links) link.setDelay({ toMs: [30, 30], backMs: [30, 30] });
  cutOff.locker.admin.changeServers({ without: ["b3"] }).catch(() => undefined);
  while ((await pendings()).includes(undefined)) await stage.time.advance(5);
  for (const link of cutOff.links) link.kill();

  expect(await stage.wait(locker.admin.planServerChange())).toMatchObject({
    steps: [],
    wasInterrupted: true,
  });
  expect(await stage.wait(stage.client(QUICK).locker.admin.changeServers())).toMatchObject({
    servers: ["b1", "b2", "b3"],
  });
  expect(await pendings()).toEqual([undefined, undefined, undefined]);
  expect(await stage.wait(locker.admin.planServerChange())).toMatchObject({
    steps: [],
    wasInterrupted: false,
  });
});

test("names a server that must answer, and an unknown option", async () => {
  const stage = createStage({ n: 4 });
  await stage.wait(stage.client(QUICK).locker.withLock("job", () => undefined));
  const { locker, links } = stage.client(QUICK);
  links[3]?.kill();
  expect((await stage.error(locker.admin.planServerChange())).message).toContain(
    "backend b4: it must respond before the membership can change; otherwise remove it (--without b4)",
  );
  const misspelt = { witout: ["b4"] } as object;
  expect((await stage.error(locker.admin.planServerChange(misspelt))).code).toBe("INVALID_OPTION");
});

test("lists the locks that a change may free, and makes the change only once that is accepted", async () => {
  const stage = createStage({ n: 3 });
  const { locker: before } = stage.client({ ...QUICK, of: [0] });
  await stage.wait((await stage.wait(before.acquire("order:42", { ttlMs: 3_600_000 }))).detach());
  expect((await stage.error(stage.client(QUICK).locker.admin.changeServers())).message).toContain(
    '("order:42")',
  );
  await stage.wait(before.acquire("long", { ttlMs: 600_000 }));
  await stage.wait(before.acquire("ordinary"));
  expect((await stage.wait(before.admin.planServerChange())).longLocks).toBeUndefined();

  const { admin } = stage.client(QUICK).locker;
  const error = await stage.error(admin.changeServers());
  expect([error.code, error.message]).toEqual([
    "INVALID_OPTION",
    expect.stringContaining('"order:42" and 1 more'),
  ]);
  expect(await stage.wait(admin.planServerChange())).toMatchObject({
    current: { servers: ["b1"] },
    longLocks: { locks: [{ key: "order:42" }, { key: "long" }], complete: true },
  });
  expect((await stage.wait(admin.changeServers({ mayFreeLongLocks: true }))).servers).toHaveLength(3);
});

test("reports that it can't tell which locks a change may free", async () => {
  const stage = createStage({ n: 3 });
  await stage.wait(stage.client(QUICK).locker.withLock("job", () => undefined));
  for (const backend of stage.memoryBackends.slice(1)) backend.restart("lost");

  const states: string[] = [];
  const { admin } = stage.client(QUICK).locker;
  await stage.wait(admin.changeServers({ without: ["b3"], onProgress: ({ state }) => states.push(state) }));
  expect(states).toContain("unlisted");
});

test("doesn't take a listed key for a long lock if no server has its lock any more", async () => {
  const { stage } = await startedStage();
  for (const backend of stage.memoryBackends.slice(1)) backend.restart("lost");
  const admin = alteredAdmin(stage, () => ({ list: async () => ({ keys: ["gone"], next: undefined }) }));
  const { longLocks } = await stage.wait(admin.planServerChange({ without: ["b3"] }));
  expect(longLocks).toEqual({ locks: [], complete: false });
});
