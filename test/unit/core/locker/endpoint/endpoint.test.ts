/** For how long a locker believes what it has last heard from a backend. */
import { expect, test, vi } from "vitest";
import { internalsOf } from "../../../../../src/core/locker/internals.js";
import { createLocker } from "../../../../../src/index.js";
import type { Endpoint } from "../../../../../src/core/locker/endpoint/endpoint.js";
import { voteReport } from "../../../../../src/core/locker/endpoint/vote-report.js";
import type { AcquireReply, Backend } from "../../../../../src/core/store/backend.js";
import { createStage, startedClient, startedStage } from "../stage.js";

const RECENT_FAULT_MS = 5_000;
const MAX_FAULT_MS = 900_000;

test.each([
  [RECENT_FAULT_MS - 1, "faulty", true],
  [RECENT_FAULT_MS, "faulty", false],
  [MAX_FAULT_MS - 1, "faulty", false],
  [MAX_FAULT_MS, "unknown", false],
  [10 * MAX_FAULT_MS, "unknown", false],
])(
  "%i ms after its latest fault, a backend is %s, and the fault is recent: %s",
  async (ms, state, isRecent) => {
    const { stage, locker, links } = await startedStage();
    links[0]?.kill();
    await stage.wait(locker.admin.inspect("key"));
    await stage.time.advance(MAX_FAULT_MS / 2);
    await stage.wait(locker.admin.inspect("key"));

    await stage.time.advance(ms);
    expect(locker.status().backends[0]?.state).toBe(state);
    expect(internalsOf(locker).context.endpoints[0]?.recentFault() !== undefined).toBe(isRecent);
  },
);

/** The first backend has lost its data. The locker has just seen its quarantine. */
async function inQuarantine() {
  const stage = createStage();
  const { locker } = await startedClient(stage, { waitMs: 120_000 });
  stage.memoryBackends[0]?.restart("lost");
  await stage.wait(locker.withLock("key", () => undefined));
  const { remainingMs } = (await stage.session(0).status()) as { readonly remainingMs: number };
  return { stage, locker, remainingMs, state: () => locker.status().backends[0]?.state };
}

test("an idle locker reports a quarantine until it ends, and then doesn't claim to know", async () => {
  const { stage, remainingMs, state } = await inQuarantine();
  await stage.time.advance(remainingMs - 1_000);
  expect(state()).toBe("quarantined");
  await stage.time.advance(2_000);
  expect(state()).toBe("unknown");
});

test("a closed endpoint neither connects nor closes its store again", async () => {
  const backend = createStage().memoryBackends[0] as Backend;
  const [connect, close] = [vi.fn(), vi.fn(async () => undefined)];
  const connectivity = { connect, state: () => undefined } as never;
  const open: Backend["open"] = (deployment) => ({ ...backend.open(deployment), connectivity, close });
  const locker = createLocker({ backends: [{ ...backend, open }] });
  const [endpoint] = internalsOf(locker).context.endpoints;
  await locker.close();

  connect.mockClear();
  endpoint?.connect();
  await endpoint?.close();
  expect([connect.mock.calls.length, close.mock.calls.length]).toEqual([0, 1]);
});

test("a vote has no remaining time if its backend can't tell", async () => {
  const { locker } = await startedStage();
  const [endpoint] = internalsOf(locker).context.endpoints as readonly [Endpoint];
  const held = { kind: "held", identity: endpoint.server.identity, remainingMs: undefined } as AcquireReply;
  expect(voteReport(endpoint, held, 3)).toStrictEqual({ backend: "b1", vote: "held", elapsedMs: 3 });
});
