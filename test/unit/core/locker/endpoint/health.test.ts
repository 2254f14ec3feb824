import { expect, test } from "vitest";
import { expectedVotes } from "../../../../../src/operator/diagnosis/outage.js";
import { wipe } from "../stage.js";
import { itReportsHealthTruthfully, SETTLE_MS, setUp } from "./health.cases.js";

itReportsHealthTruthfully(25);

test("leaving a wait queue is no sign of life", async () => {
  const { stage, locker, server, events } = await setUp();
  const abort = new AbortController();
  const waiting = locker.acquire("theirs", { signal: abort.signal });
  await stage.time.advance(1);
  server.ailment = "dead";
  await stage.wait(locker.admin.inspect("theirs"));

  abort.abort();
  await stage.error(waiting);
  await stage.time.advance(1);
  expect([events("backendError").length, events("backendRecovered").length]).toEqual([1, 0]);
});

test.for([
  ["a waiter", "dead", "wait"],
  ["a holder", "read-only", "extend"],
] as const)("%s sees a %s backend recover without taking a lock", async ([, ailment, call]) => {
  const { server, play, state } = await setUp();
  server.ailment = ailment;
  await play(call);
  expect(state()).toBe("faulty");

  server.ailment = undefined;
  await play(call);
  expect(state()).toBe("voting");
});

test.for([
  ["hung", 60_000],
  ["full", 900_000],
] as const)(
  "a backend that was %s and only answers reads is faulty for %i ms, and then unknown",
  async ([ailment, ms]) => {
    const { stage, server, play, state, events } = await setUp();
    server.ailment = ailment;
    await play("lock");
    server.ailment = undefined;
    await play("inspect");
    await stage.time.advance(ms - 2 * SETTLE_MS - 1_000);
    expect(state()).toBe("faulty");
    await stage.time.advance(2_000);
    expect(state()).toBe("unknown");

    server.ailment = "dead";
    await play("inspect");
    expect([state(), events("backendError").length]).toEqual(["faulty", 2]);
  },
);

test("a backend that is back isn't called unconnected while the others' quarantines end every attempt", async () => {
  const { stage, locker, links, server, play, state } = await setUp();
  server.ailment = "dead";
  await play("lock");
  wipe(stage, [1, 2]);
  links[0]?.setDelay({ toMs: [5, 5], backMs: [5, 5] });
  server.ailment = undefined;

  const abort = new AbortController();
  const waiting = locker.acquire("key", { waitMs: 60_000, signal: abort.signal });
  await stage.time.advance(SETTLE_MS);
  expect([state(), expectedVotes(locker)[0]?.error, server.granted.includes("key")]).toEqual([
    "unknown",
    undefined,
    false,
  ]);
  abort.abort();
  await stage.error(waiting);
});

test.for(["read-only", "full"] as const)(
  "a standby reports a %s backend for as long as that lasts",
  async (ailment) => {
    const { stage, locker, server, play, state, events } = await setUp();
    server.ailment = ailment;
    await play("lock");
    void locker.runAsLeader("theirs", {}, () => undefined);
    await stage.time.advance(20_000);
    expect([state(), events("backendRecovered")]).toEqual(["faulty", []]);

    server.ailment = undefined;
    const grants = server.granted.length;
    await stage.time.advance(7_000);
    expect(state()).toBe("voting");
    await stage.time.advance(20_000);
    expect(server.granted).toHaveLength(grants + 1);
  },
);

test("a hung backend that no call waits for isn't voting once its vote would be too late", async () => {
  const { stage, locker, links, state } = await setUp();
  links[0]?.hang();
  await stage.wait(locker.acquire("key"));
  await stage.time.advance(1_900);
  expect(state()).toBe("voting");
  await stage.time.advance(100);
  expect(state()).toBe("unknown");
});

test("an outage is reported again when its cause turns out to need an operator", async () => {
  const { server, play, events } = await setUp();
  for (const ailment of ["dead", "hung", "full", "dead", "full"] as const) {
    server.ailment = ailment;
    await play("lock");
  }
  expect(events("backendError").map(({ error }) => error.detail)).toEqual(["it is dead", "it is full"]);
  expect(events("warning").filter(({ code }) => code === "BACKEND_NOT_VOTING")).toHaveLength(2);
});
