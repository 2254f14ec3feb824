/**
 * A bug in this library must end a lease, not the process. These tests violate each invariant from the
 * outside.
 */
import { expect, test } from "vitest";
import { broken as violate, brokenBy, type Promised } from "../../../../../src/core/protocol/assert.js";
import { instant } from "../../../../../src/core/protocol/time.js";
import { createStage } from "../stage.js";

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

test("no lease is granted on a backend that overstates how long its records last", async () => {
  const stage = createStage({ n: 1 });
  for (const memory of stage.memoryBackends) {
    Object.assign(memory, { capabilities: { ...memory.capabilities, earlyByMs: -500 } });
  }
  const { locker, events } = stage.client({ waitMs: 100 });
  await stage.error(locker.acquire("key"));
  expect(events("warning").at(-1)?.message).toContain("a lease ends before its records do");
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
