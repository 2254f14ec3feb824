import { tracingChannel, type TracingChannelSubscribers } from "node:diagnostics_channel";
import { afterEach, expect, test } from "vitest";
import { startedStage } from "./stage.js";

let stops: (() => void)[] = [];
afterEach(() => {
  for (const stop of stops) stop();
  stops = [];
});

/** What a channel publishes: the step, and a copy of the message. */
function published(name: string): readonly (readonly [string, object])[] {
  const seen: [string, object][] = [];
  const record = (step: string) => (message: unknown) => void seen.push([step, { ...(message as object) }]);
  const subscribers: TracingChannelSubscribers<object> = {
    start: record("start"),
    end: record("end"),
    asyncStart: record("asyncStart"),
    asyncEnd: record("asyncEnd"),
    error: record("error"),
  };
  const channel = tracingChannel<unknown, object>(name);
  channel.subscribe(subscribers);
  stops.push(() => channel.unsubscribe(subscribers));
  return seen;
}

test("an acquire and the job under its lock are published on the tracing channels", async () => {
  const { stage, locker } = await startedStage();
  const [acquires, holds] = [published("quorum-lock:acquire"), published("quorum-lock:hold")];
  const options = { ttlMs: 1_000, waitMs: 50 };
  expect(await stage.wait(locker.withLock("a", options, () => "done"))).toBe("done");
  expect(acquires.map(([step]) => step)).toEqual(["start", "end", "asyncStart", "asyncEnd"]);
  expect(acquires[0]).toEqual(["start", { key: "a", ...options }]);
  expect(acquires[3]?.[1]).toMatchObject({ key: "a", result: { key: "a", acquired: true } });
  expect(holds.map(([step]) => step)).toEqual(["start", "end", "asyncStart", "asyncEnd"]);
  expect(holds[3]?.[1]).toMatchObject({ lease: { key: "a" }, result: "done" });
});

test("an acquire that fails is published with its error", async () => {
  const { stage, locker } = await startedStage();
  await stage.wait(locker.acquire("a"));
  const acquires = published("quorum-lock:acquire");
  await stage.error(locker.acquire("a", { waitMs: 0 }));
  expect(acquires.map(([step]) => step)).toEqual(["start", "end", "error", "asyncStart", "asyncEnd"]);
  expect(acquires[2]?.[1]).toMatchObject({ error: { code: "LOCK_HELD" } });
});
