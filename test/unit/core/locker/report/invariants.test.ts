/**
 * A bug in this library must end a lease, not the process. These tests violate each invariant from the
 * outside.
 */
import { expect, test, vi } from "vitest";
import { QuorumLocker } from "../../../../../src/core/api/quorum-locker.js";
import { broken as violate, brokenBy, type Promised } from "../../../../../src/core/protocol/assert.js";
import { formatMembership, parseMembership } from "../../../../../src/core/protocol/membership.js";
import { instant } from "../../../../../src/core/protocol/time.js";
import { brokenInvariantOf } from "../../../../../src/core/protocol/membership-view.js";
import { createStage, startedStage, type Stage } from "../stage.js";

vi.mock("../../../../../src/core/protocol/membership-view.js", { spy: true });

const SOUND: Promised = {
  token: 7n,
  fence: 7n,
  quorum: 2,
  size: 3,
  sentAt: instant(100),
  ttlMs: 1_000,
  validUntil: instant(1_100),
};

test.each<[string, Partial<Promised>]>([
  ["any two quorums share a server", { size: 4 }],
  ["the token is at least as high as the fence of every vote", { fence: 8n }],
  ["a lease ends before its records do", { validUntil: instant(1_101) }],
])("detects a violation of the invariant that %s", (rule, broken) => {
  expect(brokenBy(SOUND)).toBeUndefined();
  expect(brokenBy({ ...SOUND, ...broken })).toBe(rule);
});

/** Does what a faulty command would do. */
async function letOneServerDecide(stage: Stage): Promise<void> {
  for (const i of stage.memoryBackends.keys()) {
    const session = stage.session(i);
    const { identity } = await session.status();
    const set = parseMembership(identity.membership);
    if (set === undefined) throw new Error("the servers have no set");
    const membership = formatMembership({ ...set, version: set.version + 1, changeId: "wrong" }).replace(
      /2$/,
      "1",
    );
    const seen = { ...identity, membership: identity.membership, pending: undefined };
    await session.updateMembership({ ballot: 1n, expected: seen, next: { membership, pending: undefined } });
  }
}

test("no lease is extended or granted if the stored quorum is one of three", async () => {
  const { stage, locker } = await startedStage();
  const lease = await stage.wait(locker.acquire("key"));
  await stage.time.advance(100);
  await letOneServerDecide(stage);
  expect(await stage.error(lease.extend())).toMatchObject({ message: expect.stringContaining("newer") });
  await stage.error(locker.acquire("other", { waitMs: 100 }));
});

test("no lease is granted on a backend that overstates how long its records last", async () => {
  const stage = createStage({ n: 1 });
  for (const memory of stage.memoryBackends) {
    Object.assign(memory, { capabilities: { ...memory.capabilities, earlyByMs: -500 } });
  }
  const { locker, events } = stage.client({ waitMs: 100 });
  await stage.error(locker.acquire("key"));
  expect(events("warning").at(-1)?.message).toContain("a lease ends before its records do");
});

test("a volatile store pauses before its bootstrap, even if it needs no round trips", async () => {
  const stage = createStage({ n: 1 });
  for (const memory of stage.memoryBackends) {
    const capabilities = { ...memory.capabilities, inProcess: undefined, acquireRoundTrips: 0 };
    Object.assign(memory, { capabilities });
  }
  const { locker } = stage.client();
  const startedMs = stage.time.trueMs();
  await stage.wait(locker.acquire("key"));
  expect(stage.time.trueMs() - startedMs).toBeGreaterThan(100);
});

test("a violated invariant of the membership view warns once", async () => {
  const stage = createStage();
  const { locker, events } = stage.client();
  vi.mocked(brokenInvariantOf).mockReturnValue("a pinned client has a membership");
  try {
    await stage.error(locker.acquire("key", { waitMs: 100 }));
  } finally {
    vi.mocked(brokenInvariantOf).mockReset();
  }
  expect(events("warning").filter(({ code }) => code === "INTERNAL_ERROR")).toMatchObject([
    { message: expect.stringContaining("a pinned client has a membership") as unknown },
  ]);
});

test("an invariant that is violated during a request warns, and is not just a backend's fault", async () => {
  const stage = createStage({ n: 1 });
  for (const memory of stage.memoryBackends) {
    const open = memory.open.bind(memory);
    const read = (): never => violate("two and two are four");
    Object.assign(memory, { open: (...of: Parameters<typeof open>) => ({ ...open(...of), read }) });
  }
  const { locker, events } = stage.client();
  await stage.error(locker.acquire("key", { waitMs: 100 }));
  expect(events("warning").filter(({ code }) => code === "INTERNAL_ERROR")).toMatchObject([
    { message: expect.stringContaining("two and two are four") as unknown },
  ]);
});

test("a client whose membership view has violated an invariant installs its membership nowhere", async () => {
  const { stage, locker } = await startedStage();
  await stage.wait(locker.acquire("key", { ttlMs: 60_000 }));
  stage.memoryBackends[0]?.restart("lost");
  vi.mocked(brokenInvariantOf).mockReturnValue("no two servers vote as the same member");
  try {
    await stage.wait(locker.acquire("other", { waitMs: 100 }).catch(() => undefined));
    await stage.time.advance(1_000);
  } finally {
    vi.mocked(brokenInvariantOf).mockReset();
  }
  expect((await stage.session(0).status()).identity.membership).toBeUndefined();
  // An install that was already planned asks the view once more.
  const { view } = QuorumLocker.coreOf(locker).membership;
  expect(view.membershipToInstall(0, { hasWaited: true })).toBeUndefined();
});
