/** While a store has a backlog, a lane keeps one request in flight, so that its batches grow. */
import { setImmediate as nextTurn } from "node:timers/promises";
import { expect, test } from "vitest";
import { MAX_HOLD_MS } from "../../../src/store/backlog-meter.js";
import { createLane } from "../../../src/store/lane.js";

/** A lane whose earlier replies have taken this long. */
async function laneAfter(...repliesMs: readonly number[]) {
  const pool = { connections: Infinity };
  const clock = { nowMs: 0 };
  const inFlight: { readonly ops: string; readonly answer: () => void }[] = [];
  const many = (ops: readonly string[]) =>
    new Promise<readonly string[]>((resolve) =>
      inFlight.push({ ops: ops.join(""), answer: () => resolve(ops) }),
    );
  const lane = createLane<string, unknown>({
    backend: "a",
    max: 3,
    connections: () => pool.connections,
    monotonicMs: () => clock.nowMs,
    one: (op) => many([op]),
    many,
  });

  async function addInTurns(...ops: readonly string[]): Promise<void> {
    for (const op of ops) {
      void lane.add(op);
      await nextTurn();
    }
  }
  async function answerAfter(ms: number): Promise<void> {
    clock.nowMs += ms;
    inFlight.shift()?.answer();
    await nextTurn();
  }

  for (const ms of repliesMs) {
    await addInTurns("earlier");
    await answerAfter(ms);
  }
  return { lane, pool, clock, addInTurns, answerAfter, sent: () => inFlight.map(({ ops }) => ops) };
}

test("operations wait for the request in flight, and then share the next", async () => {
  const { addInTurns, answerAfter, sent } = await laneAfter(1, 200);
  await addInTurns("a", "b", "c");
  expect(sent()).toEqual(["a"]);
  await answerAfter(200);
  expect(sent()).toEqual(["bc"]);
});

test("a full batch doesn't wait", async () => {
  const { addInTurns, sent } = await laneAfter(1, 200);
  await addInTurns("a", "b", "c", "d");
  expect(sent()).toEqual(["a", "bcd"]);
});

test("even a full batch waits if the backlog is long", async () => {
  const { addInTurns, sent } = await laneAfter(1, 800);
  await addInTurns("a", "b", "c", "d");
  expect(sent()).toEqual(["a"]);
});

test("a request that hangs doesn't block the lane", async () => {
  const { clock, addInTurns, sent } = await laneAfter(1, 200);
  await addInTurns("a", "b");
  clock.nowMs += MAX_HOLD_MS;
  await addInTurns("c");
  expect(sent()).toEqual(["a", "bc"]);
});

test("a flush sends what is held back", async () => {
  const { lane, addInTurns, sent } = await laneAfter(1, 200);
  await addInTurns("a", "b");
  lane.flush();
  expect(sent()).toEqual(["a", "b"]);
});

test("nothing waits for a store that is only far away", async () => {
  const { addInTurns, sent } = await laneAfter(200, 200);
  await addInTurns("a", "b", "c");
  expect(sent()).toEqual(["a", "b", "c"]);
});

test("an urgent operation doesn't wait for the others", async () => {
  const { lane, addInTurns, sent } = await laneAfter(1, 200);
  await addInTurns("a", "b");
  void lane.add("!", true);
  await nextTurn();
  expect(sent()).toEqual(["a", "!"]);
});

test("no more batches are closed than there are connections", async () => {
  const { pool, addInTurns, answerAfter, sent } = await laneAfter();
  pool.connections = 1;
  await addInTurns("a", "b", "c", "d", "e");
  for (const batch of ["a", "bcd", "e"]) {
    expect(sent()).toEqual([batch]);
    await answerAfter(1);
  }
});
