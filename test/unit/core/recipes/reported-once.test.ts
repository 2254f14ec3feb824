/**
 * One call appears as one lock in events, logs, metrics and traces, however many locks it takes internally.
 */
import { expect, test } from "vitest";
import type { Locker } from "../../../../src/index.js";
import { observeLocker } from "../../../../src/core/locker/report/events.js";
import { createStage, startedClient, type Client, type Stage } from "../locker/stage.js";

/** What an observer and the listeners of a client see, in short. */
function watch({ locker, heard }: Client): () => Record<"counted" | "heard", readonly string[]> {
  const counted: string[] = [];
  observeLocker(locker, {
    acquired: ({ key }) => void counted.push(`acquired ${key}`),
    failed: (key) => void counted.push(`failed ${key}`),
    ended: ({ key }, end) => void counted.push(`${end} ${key}`),
  });
  return () => {
    const events = heard.filter(({ name }) => name !== "extended" && name !== "atRisk");
    return {
      counted,
      heard: events.map(({ name, event }) => `${name} ${(event as { readonly key: string }).key}`),
    };
  };
}

async function two(stage: Stage): Promise<readonly [Client, Client]> {
  const clients = [await startedClient(stage), await startedClient(stage)] as const;
  for (const link of clients.flatMap(({ links }) => links)) link.setDelay({ toMs: [1, 1], backMs: [1, 1] });
  return clients;
}

test.each([
  ["a write", /^catalogue$/, (locker: Locker) => locker.readWriteLock("catalogue").withWrite(() => 1)],
  ["a read", /^catalogue#slot-\d+$/, (locker: Locker) => locker.readWriteLock("catalogue").withRead(() => 1)],
  [
    "a permit",
    /^jobs#permit-1$/,
    (locker: Locker) => locker.semaphore("jobs", { permits: 1 }).withPermit(() => 1),
  ],
])("%s is reported once", async (_, name, call) => {
  const stage = createStage();
  const [client] = await two(stage);
  const seen = watch(client);
  await stage.wait(call(client.locker));
  await stage.time.advance(2_000);
  const { counted, heard } = seen();
  const key = heard[0]?.replace("acquired ", "") ?? "";
  expect(key).toMatch(name);
  expect(heard).toEqual([`acquired ${key}`, `released ${key}`]);
  expect(counted).toEqual(heard);
});

test("a call that gets none of many permits is one refusal, under the name of the semaphore", async () => {
  const stage = createStage();
  const [holder, client] = await two(stage);
  const permits = { permits: 9 };
  const held = Array.from({ length: 9 }, () =>
    holder.locker.semaphore("jobs", permits).acquire({ ttlMs: 60_000, keepAlive: false }),
  );
  await stage.wait(Promise.all(held));
  const seen = watch(client);
  await stage.error(client.locker.semaphore("jobs", permits).acquire({ waitMs: 700 }));
  await stage.time.advance(2_000);
  expect(seen()).toEqual({ counted: ["failed jobs"], heard: ["acquireFailed jobs"] });
});

test("a waiter that loses its gate in a stall raises no alarm", async () => {
  const stage = createStage();
  const [holder, client] = await two(stage);
  void holder.locker.readWriteLock("catalogue").withWrite(() => stage.time.sleep(20_000));
  await stage.time.advance(100);
  const seen = watch(client);
  const writing = client.locker.readWriteLock("catalogue").withWrite({ waitMs: 60_000 }, () => undefined);
  await stage.time.advance(500);
  for (const link of client.links) link.hang();
  await stage.time.advance(5_000);
  for (const link of client.links) link.resume();
  await stage.wait(writing);
  const { counted, heard } = seen();
  expect(counted).toEqual(["acquired catalogue", "released catalogue"]);
  expect(heard.filter((each) => each.startsWith("lost"))).toEqual([]);
});

test("a write is lost once, whichever of its slots is lost", async () => {
  const stage = createStage();
  const [client, operator] = await two(stage);
  for (const slot of [1, 16]) {
    const seen = watch(client);
    const writing = client.locker.readWriteLock("catalogue").withWrite(async ({ signal }) => {
      await new Promise((resolve) => signal.addEventListener("abort", resolve));
    });
    await stage.time.advance(100);
    await stage.wait(operator.locker.admin.forceRelease(`catalogue#slot-${slot}`));
    expect(await stage.error(writing)).toMatchObject({ code: "LEASE_LOST", reason: "revoked" });
    expect(seen().counted).toEqual(["acquired catalogue", "revoked catalogue"]);
  }
});

test("several keys that are won, released and won again are reported once each", async () => {
  const stage = createStage();
  const [holder, client] = await two(stage);
  const lease = await stage.wait(holder.locker.acquire("b", { keepAlive: true }));
  const seen = watch(client);
  const waiting = client.locker.acquire(["a", "b", "c"], { waitMs: 20_000 });
  await stage.time.advance(500);
  await stage.wait(holder.locker.admin.forceRelease("a"));
  await stage.time.advance(2_000);
  await stage.wait(lease.release());
  await stage.wait((await stage.wait(waiting)).release());
  const expected = ["a", "b", "c"].flatMap((key) => [`acquired ${key}`, `released ${key}`]);
  const { counted, heard } = seen();
  expect([...counted].sort()).toEqual([...expected].sort());
  expect([...heard].sort()).toEqual([...expected].sort());
});
