/** `change-servers` on servers whose metadata record stores voters, as it did in the earliest format. */
import { expect, test } from "vitest";
import type { ChangeServersOptions, ServerChange } from "../../../../src/core/admin/change-plan.js";
import { ANY_DEPLOYMENT, createStage, type ClientOptions, type Stage } from "../locker/stage.js";
import { frozenHolder, loseWrite, MISMATCH, QUARANTINE_MS, membershipsOn } from "../locker/servers/scenes.js";

/** What commit 189970f9 wrote to three Redis servers, apart from a longer `maxValidityMs`. */
const RECORDS = [
  "ql1 v.34757427c28f2c427a3caea6b21a677650463865.b7cf8535e595f083f2640729f2b9cf382a69a60c.0.01a07768db8151d6fc89329a7bba4392 60000 0 874c9809/2.0/7e1d1f9c/03baf347.597bc4d9.7e1d1f9c/2 - 0 1799169875148 length=61615",
  "ql1 v.c6e1aee1889e46badbe8df03e80ea15a513773c6.707ce88ad4013e412c48d81ab4e85856ecc75723.0.10c09ca63923374f9f285c90329ba05e 60000 0 874c9809/2.0/597bc4d9/03baf347.597bc4d9.7e1d1f9c/2 - 0 1799169875149 length=61615",
  "ql1 v.b77de1ba3d8310f852c3c102c610218b1efb6d2c.dbdd9f958a213b829c7e4f3aa9f107c8e77cc7e1.0.ec78ff159e0b0614d151dc12ed50c298 60000 0 874c9809/2.0/03baf347/03baf347.597bc4d9.7e1d1f9c/2 - 0 1799169875149 length=61615",
] as const;
const SHORT = { maxValidityMs: 5_000 };

async function store({ memoryBackends }: Stage, records: readonly string[]): Promise<void> {
  for (const [index, text] of records.entries()) {
    const direct = memoryBackends[index]?.open(ANY_DEPLOYMENT);
    const seen = await direct?.read([], { mayLockForMs: undefined });
    await direct?.swapMetadata(text, seen?.metadata?.version, seen?.origin ?? "");
  }
}

function takeOver(
  stage: Stage,
  client: ClientOptions,
  options?: ChangeServersOptions,
): Promise<ServerChange> {
  return stage.wait(stage.client(client).locker.admin.changeServers(options));
}

test("a client is refused, and told that change-servers takes the servers over", async () => {
  const stage = createStage();
  await store(stage, RECORDS);
  expect(await stage.error(stage.client().locker.acquire("job"))).toMatchObject({
    ...MISMATCH,
    message: expect.stringMatching(/an earlier version of quorum-lock.*change-servers/),
  });
});

test("a takeover outlasts the stored validity, and keeps locks and counters", async () => {
  const stage = createStage();
  const old = stage.client();
  await stage.wait(
    (await stage.wait(old.locker.acquire("long", { ttlMs: 3_600_000, keepAlive: false }))).detach(),
  );
  const raised = 4_000_000_000_000_000;
  await stage.wait(old.locker.admin.raiseToken("raised", raised));
  const lease = await frozenHolder(stage, old);
  await store(stage, RECORDS);

  expect(await takeOver(stage, SHORT)).toMatchObject({
    from: [{ servers: ["b1", "b2", "b3"], quorum: 2, maxValidityMs: 60_000 }],
    isUpgrade: true,
    pauseMs: expect.closeTo(QUARANTINE_MS, -3),
  });
  const { locker } = stage.client(SHORT);
  expect((await stage.wait(locker.acquire("raised", { waitMs: QUARANTINE_MS }))).token).toBeGreaterThan(
    raised,
  );
  expect(lease.remainingMs).toBe(0);
  expect(await stage.wait(locker.tryAcquire("long"))).toBeUndefined();
});

test.for([0, 1, 2, 3, 4, 5])("a takeover can be repeated after write %i has failed", async (failing) => {
  const stage = createStage();
  await store(stage, RECORDS);
  let writes = 0;
  await expect(
    takeOver(stage, { beforeMembershipWrite: () => writes++ === failing && loseWrite() }),
  ).rejects.toThrow(/run it again/);

  await takeOver(stage, {});
  expect(await membershipsOn(stage)).toEqual(["b1 b2 b3", "b1 b2 b3", "b1 b2 b3"]);
});

const withVoters = (voters: string, pending = "-"): string =>
  `ql1 v.x.0.y 60000 0 ${voters} ${pending} 7 0 length=1 startup`;

test.for<[string, boolean, readonly string[]]>([
  ["two of three voters", true, RECORDS.slice(0, 2)],
  ["one of three voters", false, RECORDS.slice(0, 1)],
  ["one voter and a copy of it", false, [RECORDS[0], RECORDS[0].replace("v.3", "v.4")]],
  ["two voters and one that was quarantined by hand", true, [...RECORDS.slice(0, 2), withVoters("?")]],
  ["no voter", false, [withVoters("-")]],
  ["the only voter, under a new address", true, [withVoters("d/3.c/a~/a~/1/was:a~/a~=b")]],
  ["the only voter, while others are pending", false, [withVoters("d/3.c/a/a/1", "d/4.c/a/a.b.c/2/was:a")]],
])("a takeover that reaches %s goes ahead: %s", async ([, goesAhead, records]) => {
  const stage = createStage({ n: records.length });
  await store(stage, records);
  const before = await membershipsOn(stage);
  const outcome = await takeOver(stage, {}, { force: true }).catch((error: unknown) => error);

  expect(outcome).toMatchObject(
    goesAhead ? { isUpgrade: true } : { code: "INVALID_OPTION", option: "remove" },
  );
  expect((await membershipsOn(stage)).join() === before.join()).toBe(!goesAhead);
});
