/** Operations of one turn share requests, over a few connections. */
import { describe, expect, test } from "vitest";
import { processEventLoop } from "../../../../src/core/batching/event-loop.js";
import { createBatcher, type Queued } from "../../../../src/core/batching/batcher.js";

interface Op {
  readonly kind: string;
  readonly key?: string;
}

/** Each run records its operations. At most `ways` run at once. */
function stage({ ways = 1, max = 3, refuse = (): boolean => false } = {}) {
  const runs: string[][] = [];
  const open: (() => void)[] = [];
  let free = ways;
  let waiting: (() => void)[] = [];
  const turns = createBatcher<Op, number>({
    max,
    fits: (first, other) => first.kind === other.kind,
    exclusiveKeyOf: ({ key }) => key,
    async use(work) {
      if (refuse()) throw new Error("no way");
      if (free === 0) await new Promise<void>((resolve) => waiting.push(resolve));
      else free--;
      try {
        await work(0);
      } finally {
        const [next, ...others] = waiting;
        waiting = others;
        if (next === undefined) free++;
        else next();
      }
    },
    async run(_way, asked: readonly Queued<Op>[]) {
      runs.push(asked.map(({ op }) => `${op.kind}${op.key ?? ""}`));
      await new Promise<void>((resolve) => open.push(resolve));
      for (const { op, resolve, reject } of asked) {
        if (op.kind === "throws") throw new Error("all of it");
        if (op.kind === "bad") reject(new Error("its own"));
        else resolve(op.key);
      }
    },
  });
  const settle = async (): Promise<void> => {
    await new Promise((resolve) => setImmediate(resolve));
    for (const done of open.splice(0)) done();
    await new Promise((resolve) => setImmediate(resolve));
  };
  return { turns, runs, settle };
}

const ask = (count: number, kind = "a"): Op[] =>
  Array.from({ length: count }, (_, i) => ({ kind, key: `${i}` }));

describe("operations of one turn", () => {
  test("leave at the end of the turn in one request", async () => {
    const { turns, runs, settle } = stage();
    const both = ask(2).map((op) => turns.add(op));
    expect(runs).toEqual([]);
    await new Promise<void>((resolve) => process.nextTick(resolve));
    await Promise.resolve();
    expect(runs).toEqual([["a0", "a1"]]);
    await settle();
    expect(await Promise.all(both)).toEqual(["0", "1"]);
    const alone = turns.add({ kind: "a", key: "x" });
    await settle();
    expect(await alone).toBe("x");
    expect(runs.at(-1)).toEqual(["ax"]);
  });

  test("are split into several requests if they are many", async () => {
    const { turns, runs, settle } = stage({ ways: 4 });
    const all = Promise.all(ask(8).map((op) => turns.add(op)));
    await settle();
    expect(runs).toEqual([
      ["a0", "a1", "a2"],
      ["a3", "a4", "a5"],
      ["a6", "a7"],
    ]);
    expect(await all).toHaveLength(8);
  });

  test("share the next request if they come while all connections are busy", async () => {
    const { turns, runs, settle } = stage();
    const first = turns.add({ kind: "a", key: "first" });
    await new Promise((resolve) => setImmediate(resolve));
    const second = turns.add({ kind: "a", key: "second" });
    await new Promise((resolve) => setImmediate(resolve));
    const third = turns.add({ kind: "a", key: "third" });
    await settle();
    await first;
    expect(runs).toEqual([["afirst"], ["asecond", "athird"]]);
    await settle();
    expect(await Promise.all([second, third])).toEqual(["second", "third"]);
  });

  test("share a request only with other keys and the same kind", async () => {
    const { turns, runs, settle } = stage({ ways: 9, max: 9 });
    const keys: Op[] = [
      { kind: "a", key: "1" },
      { kind: "b", key: "1" },
      { kind: "a", key: "1" },
      { kind: "a", key: "2" },
      { kind: "b", key: "3" },
    ];
    const all = Promise.all(keys.map((op) => turns.add(op)));
    await settle();
    expect(runs).toEqual([["a1", "a2"], ["b1", "b3"], ["a1"]]);
    await all;
  });

  test("go alone if they fit no other", async () => {
    const alone: number[] = [];
    const turns = createBatcher<Op, undefined>({
      max: 9,
      use: (work) => work(undefined),
      fits: () => false,
      exclusiveKeyOf: () => undefined,
      async run(_way, asked) {
        alone.push(asked.length);
        for (const { op, resolve } of asked) resolve(op.key);
      },
    });
    expect(await Promise.all(ask(3).map((op) => turns.add(op)))).toEqual(["0", "1", "2"]);
    expect(alone).toEqual([1, 1, 1]);
  });

  test("fail alone, or together if their request fails or no connection is free", async () => {
    let refused = false;
    const { turns, runs, settle } = stage({ refuse: () => refused });
    const outcomes = Promise.allSettled(["a", "bad"].map((key) => turns.add({ kind: key, key })));
    await settle();
    await settle();
    expect((await outcomes).map(({ status }) => status)).toEqual(["fulfilled", "rejected"]);
    const thrown = Promise.allSettled(ask(3, "throws").map((op) => turns.add(op)));
    await settle();
    for (const outcome of await thrown) expect(outcome).toMatchObject({ reason: { message: "all of it" } });
    refused = true;
    for (const outcome of await Promise.allSettled(ask(7).map((op) => turns.add(op)))) {
      expect(outcome).toMatchObject({ reason: { message: "no way" } });
    }
    refused = false;
    const again = turns.add({ kind: "a", key: "again" });
    await settle();
    expect(await again).toBe("again");
    expect(runs.at(-1)).toEqual(["aagain"]);
  });
});

test("operations whose callers have all given up are never sent, and later ones are sent", async () => {
  let isOver = false;
  const caller = { hasGivenUp: () => isOver };
  const sent: string[] = [];
  let connected: (() => void) | undefined;
  const turns = createBatcher<Op, undefined>({
    max: 10,
    fits: () => true,
    exclusiveKeyOf: () => undefined,
    async use(work) {
      await new Promise<void>((resolve) => (connected = resolve));
      await work(undefined);
    },
    async run(_connection, queued) {
      for (const { op, resolve } of queued) resolve(sent.push(op.kind));
    },
  });
  const late = ["a", "b"].map((kind) =>
    turns.add({ kind }, caller).catch((error: { effect: string }) => error.effect),
  );
  await new Promise(setImmediate);
  isOver = true;
  connected?.();
  expect(await Promise.all(late)).toEqual(["none", "none"]);
  const next = turns.add({ kind: "c" });
  await new Promise(setImmediate);
  connected?.();
  await next;
  expect(sent).toEqual(["c"]);
});

test("a lone operation leaves after its callback, and those behind it share the rest of the turn", async () => {
  const batches: number[][] = [];
  const nextTurn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
  const batcher = createBatcher<number, void>({
    max: 10,
    eventLoop: processEventLoop,
    use: (work) => work(),
    async run(_, queued) {
      batches.push(queued.map(({ op }) => op));
      await nextTurn();
      for (const { resolve } of queued) resolve(undefined);
    },
  });
  await Promise.all([1, 2, 3, 4].map((op) => nextTurn().then(() => batcher.add(op))));
  expect(batches).toEqual([[1], [2, 3, 4]]);
});
