/** A backend only counts as silent while it owes a reply. */
import { describe, expect, test } from "vitest";
import { BackendError } from "../../../../../src/core/errors/errors.js";
import type { Endpoint } from "../../../../../src/core/locker/endpoint/endpoint.js";
import { internalsOf } from "../../../../../src/core/locker/internals.js";
import { createStage, startedClient, startedStage } from "../stage.js";

test("distant servers grant free keys to short waits after a wait was aborted", async () => {
  const stage = createStage();
  const [holder, { locker, links }] = [
    await startedClient(stage),
    await startedClient(stage, { ttlMs: 10_000 }),
  ];
  await stage.wait(holder.locker.acquire("busy", { ttlMs: 60_000 }));
  for (const link of links) link.setDelay({ toMs: [100, 100], backMs: [100, 100] });
  await stage.wait(locker.withLock("warm-up", () => undefined));

  const controller = new AbortController();
  void stage.time.sleep(1_000).then(() => controller.abort());
  await stage.error(locker.acquire("busy", { waitMs: 10_000, signal: controller.signal }));

  for (const key of ["a", "b", "c"]) {
    await stage.time.advance(1_000);
    expect(await stage.wait(locker.withLock(key, { waitMs: 50 }, () => "locked"))).toBe("locked");
  }
});

type Ending = () => unknown;

const failing =
  (code: BackendError["code"]): Ending =>
  () => {
    throw new BackendError(code, { backend: "b1", detail: "for a test" });
  };

async function oneEndpoint() {
  const { stage, locker, process } = await startedStage();
  const endpoint = internalsOf(locker).context.endpoints[0] as Endpoint;
  return {
    stage,
    pace: endpoint.pace,
    silentMs: (): number => Math.round(endpoint.pace.silentMs(process.now())),
    send(takesMs: number, end: Ending): void {
      endpoint.send({
        kind: "write",
        send: () => stage.time.sleep(takesMs).then(end),
        onAnswer: () => undefined,
      });
    },
  };
}

describe.each<[string, Ending]>([
  ["ends without a result", () => undefined],
  ["is never sent", failing("BACKEND_NOT_SENT")],
])("a request that %s", (_, end) => {
  test("is no longer awaited, and says nothing about the latency", async () => {
    const { stage, pace, send, silentMs } = await oneEndpoint();
    const { lastMs } = pace;
    send(200, end);
    await stage.time.advance(500);
    expect([silentMs(), pace.lastMs]).toEqual([0, lastMs]);
  });

  test("doesn't add to the silence after a later request", async () => {
    const { stage, send, silentMs } = await oneEndpoint();
    send(200, end);
    await stage.time.advance(150);
    send(1_000, () => "reply");
    await stage.time.advance(100);
    expect(silentMs()).toBe(100);
  });

  test("doesn't end the silence after an earlier request", async () => {
    const { stage, send, silentMs } = await oneEndpoint();
    send(1_000, () => "reply");
    await stage.time.advance(100);
    send(100, end);
    await stage.time.advance(200);
    expect(silentMs()).toBe(300);
  });

  test("doesn't end the silence after a timeout", async () => {
    const { stage, send, silentMs } = await oneEndpoint();
    send(100, failing("BACKEND_TIMEOUT"));
    await stage.time.advance(200);
    send(50, end);
    await stage.time.advance(100);
    expect(silentMs()).toBe(300);
  });
});
