/** A lane closes a batch only when its turn comes, so that its batches grow while the store is slow. */
import { setImmediate as nextTurn } from "node:timers/promises";
import { expect, test } from "vitest";
import { BackendError } from "../../../../src/core/errors/errors.js";
import { RENEWALS, unsentFault } from "../../../../src/core/store/requester.js";
import { createLane, createLimiters, createWriteLane } from "../../../../src/core/batching/lane.js";
import { processEventLoop } from "../../../../src/core/batching/event-loop.js";

/** A lane whose earlier replies have taken this long. */
async function laneAfter(repliesMs: readonly number[], { hasPool = true, connections = Infinity } = {}) {
  const clock = { nowMs: 0 };
  const inFlight: { readonly ops: string; readonly answer: () => void }[] = [];
  const many = (ops: readonly string[]) =>
    new Promise<readonly string[]>((resolve) =>
      inFlight.push({ ops: ops.join(""), answer: () => resolve(ops) }),
    );
  const lane = createLane<string, unknown>({
    backend: "test",
    max: 3,
    monotonicMs: () => clock.nowMs,
    limiters: hasPool ? createLimiters(connections) : undefined,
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
  return { lane, clock, addInTurns, answerAfter, sent: () => inFlight.map(({ ops }) => ops) };
}

test("nothing waits for a store that is only far away", async () => {
  const { addInTurns, sent } = await laneAfter([200, 200]);
  await addInTurns("a", "b", "c");
  expect(sent()).toEqual(["a", "b", "c"]);
});

test("an urgent operation doesn't wait for the others", async () => {
  const { lane, addInTurns, sent } = await laneAfter([1, 200], { connections: 1 });
  await addInTurns("a", "b");
  void lane.add("!", RENEWALS);
  await nextTurn();
  expect(sent()).toEqual(["a", "!"]);
});

test("no more batches are closed than there are connections", async () => {
  const { addInTurns, answerAfter, sent } = await laneAfter([], { connections: 1 });
  await addInTurns("a", "b", "c", "d", "e");
  for (const batch of ["a", "bcd", "e"]) {
    expect(sent()).toEqual([batch]);
    await answerAfter(1);
  }
});

test("a lane without a pool has four requests in flight, however slow the store is", async () => {
  const { addInTurns, sent } = await laneAfter([1_500], { hasPool: false });
  await addInTurns("a", "b", "c", "d", "e", "f", "g", "h");
  expect(sent()).toHaveLength(4);
});

test("the writes of a batch that was split take turns with later batches", async () => {
  const sent: string[] = [];
  const lane = createLane<string, unknown>({
    backend: "test",
    max: 8,
    monotonicMs: () => 0,
    limiters: createLimiters(1),
    async one(op) {
      sent.push(op);
      if (op === "a") later = lane.add("later");
      await nextTurn();
    },
    many: async (ops) => ops.map(() => "skipped"),
  });
  let later: Promise<unknown> | undefined;
  await Promise.all(["a", "b", "c", "d", "e", "f"].map((op) => lane.add(op)));
  await later;
  expect(sent.slice(0, 3)).toContain("later");
});

test("a key whose write hangs takes one turn, and its other writes report a conflict when that has ended", async () => {
  const sent: string[] = [];
  let timeOut = (_error: Error): void => undefined;
  async function many(ops: readonly string[]): Promise<readonly string[]> {
    sent.push(...ops);
    return ops.includes("stuck") ? new Promise((_, reject) => (timeOut = reject)) : ops;
  }
  const options = { backend: "test", max: 8, monotonicMs: () => 0, one: (op: string) => many([op]), many };
  const lane = createWriteLane<string, unknown>(options, (op) => op);

  const writes: Promise<unknown>[] = [];
  for (let i = 0; i < 8; i++, await nextTurn()) writes.push(lane.add("stuck").catch(() => "timed out"));
  expect(await Promise.race([lane.add("free"), nextTurn().then(() => nextTurn())])).toEqual(["free"]);

  timeOut(new BackendError("BACKEND_TIMEOUT", { backend: "test", detail: "no response" }));
  expect(await Promise.all(writes)).toEqual(["timed out", ...Array<string>(7).fill("conflict")]);
  expect(sent).toEqual(["stuck", "free"]);
});

/** Sends A and B as one batch. `send` answers that batch, and each later request succeeds. */
async function batchOfTwo(send: (callerOfA: { giveUp(): void }) => readonly (string | BackendError)[]) {
  const sent: string[] = [];
  let hasGivenUp = false;
  const lane = createLane<string, string>({
    backend: "test",
    max: 8,
    monotonicMs: () => 0,
    onlyReads: true,
    one: async (op) => (sent.push(op), op),
    many: async (ops) => (sent.push(ops.join("")), send({ giveUp: () => void (hasGivenUp = true) })),
  });
  const results = [lane.add("a", { hasGivenUp: () => hasGivenUp }), lane.add("b")].map((result) =>
    result.catch((error: Error) => (error instanceof BackendError ? error.code : error.name)),
  );
  return { results: await Promise.all(results), sent };
}

test("an operation of a batch can fail alone", async () => {
  const refusal = new BackendError("BACKEND_REFUSED", { backend: "test", detail: "no" });
  expect(await batchOfTwo(() => [refusal, "b"])).toEqual({ results: ["BACKEND_REFUSED", "b"], sent: ["ab"] });
});

test("a batch that was held back because one caller gave up is sent without that caller's operation", async () => {
  const outcome = await batchOfTwo((caller) => {
    caller.giveUp();
    throw unsentFault("test");
  });
  expect(outcome).toEqual({ results: ["BACKEND_NOT_SENT", "b"], sent: ["ab", "b"] });
});

test.for([
  [unsentFault("test"), "BACKEND_NOT_SENT"],
  [new TypeError("a bug in the adapter"), "TypeError"],
] as const)("a batch that fails with %s is not repeated", async ([error, result]) => {
  const outcome = await batchOfTwo(() => {
    throw error;
  });
  expect(outcome).toEqual({ results: [result, result], sent: ["ab"] });
});

test("manual releases that arrive together stay in one batch", async () => {
  const sent: string[] = [];
  const many = async (ops: readonly string[]): Promise<readonly string[]> => {
    sent.push(ops.join(""));
    await nextTurn();
    return ops;
  };
  const lane = createLane<string, unknown>({
    backend: "test",
    max: 10,
    eventLoop: processEventLoop,
    monotonicMs: () => 0,
    one: (op) => many([op]),
    many,
  });
  await Promise.all(["1", "2", "3"].map((op) => lane.add(op)));

  const releases = ["a", "b", "c"].map((op) => {
    const released = lane.add(op);
    processEventLoop.sendNow();
    return released;
  });
  await Promise.all(releases);
  expect(sent.at(-1)).toBe("abc");
});
