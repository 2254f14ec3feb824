/**
 * The session over a store with compare and swap: all conformance cases on a store in memory, and lost races.
 */
import { describe, expect, test } from "vitest";
import { type MemoryClock } from "../../../../src/backends/memory.js";
import type { Store, Read } from "../../../../src/core/store/store.js";
import { formatRecord, keyOfRecord, parseRecord } from "../../../../src/core/store/record-text.js";
import { isExpired } from "../../../../src/core/protocol/lock-record.js";
import { seededRandom } from "../../../../src/testing/random.js";
import { expectAnswersOfModel } from "./beside-model.js";
import { describeConformance } from "./run-conformance.js";
import { putInService } from "../../../../src/testing/conformance/stage.js";
import { DEPLOYMENT, sessionsOf, virtualSetup, type Restartable } from "./virtual-context.js";
import { addressOf } from "../../../../src/core/store/address.js";

interface Row {
  readonly text: string;
  readonly version: number;
}

/** The faults and limits of the store. */
interface Nature {
  readonly grainMs: number;
  readonly conflicts: number;
  /** The first value in the place of the metadata record. */
  readonly metadata?: string;
}

/** A store of texts with a clock. Every read and write is asynchronous. */
function casBackend(clock: MemoryClock, incarnation: () => string, nature: Nature): Restartable {
  const { grainMs, conflicts } = nature;
  const random = seededRandom(5);
  let rows = new Map<string, Row>();
  let metadata: Row | undefined =
    nature.metadata === undefined ? undefined : { text: nature.metadata, version: 0 };
  let origin = incarnation();
  let versions = 0;

  const reading = (): Read<number>["now"] => {
    const atLeastMs = grainMs === 0 ? clock.nowMs() : Math.floor(clock.nowMs() / grainMs) * grainMs;
    return { atLeastMs, atMostMs: atLeastMs + grainMs };
  };

  function readMark(): Read<number> {
    const wallMs = Number(clock.wallMicros()) / 1000;
    return {
      now: reading(),
      wall: { atLeastMs: wallMs, atMostMs: wallMs },
      metadata: metadata === undefined ? undefined : { value: metadata.text, version: metadata.version },
      origin,
      serverId: "",
    };
  }

  const store: Store<number> = {
    async read(names) {
      await Promise.resolve();
      const found = names.map((name) => rows.get(name));
      return { ...readMark(), found: found.map((row) => row && { value: row.text, version: row.version }) };
    },
    async write([write], { seen, underMetadata }) {
      await Promise.resolve();
      if (random() < conflicts) return ["conflict"];
      if (underMetadata && seen.metadata?.version !== metadata?.version) return ["conflict"];
      if (rows.get(write.name)?.version !== write.version) return ["conflict"];
      rows.set(write.name, { text: formatRecord(write.name, write.value), version: ++versions });
      return [{ version: versions }];
    },
    async swapMetadata(text, seen) {
      await Promise.resolve();
      if (random() < conflicts || metadata?.version !== seen) return "conflict";
      metadata = { text, version: ++versions };
      return "written";
    },
    async list({ prefix, cursor, pageSize }) {
      const now = reading();
      const live = [...rows.values()]
        .map(({ text }) => ({ text, key: keyOfRecord(text) ?? "" }))
        .filter(({ key, text }) => {
          const { lock } = parseRecord(text, { backend: "cas", key });
          return key.startsWith(prefix) && lock !== undefined && lock.expiresAt > now.atLeastMs;
        })
        .map(({ key }) => key)
        .filter((key) => cursor === undefined || key > cursor)
        .sort();
      const keys = live.slice(0, pageSize);
      return { keys, next: keys.length < live.length ? keys.at(-1) : undefined };
    },
    async checkHealth() {
      return { server: "cas", wallMs: undefined, findings: [] };
    },
    async purge(now) {
      for (const [key, { text }] of rows) {
        if (isExpired(parseRecord(text, { backend: "cas", key }), now)) rows.delete(key);
      }
    },
    async close() {},
  };

  return sessionsOf(
    {
      kind: "cas",
      name: "cas",
      address: addressOf({ server: undefined, namespace: [] }),
      capabilities: {
        earlyByMs: 0,
        // The lock counts from its latest possible start, in whole milliseconds.
        lateByMs: grainMs * 2 + 1,
        expiryClock: "wall",
        durable: false,
        lists: true,
        acquireRoundTrips: 2,
      },
      client: {},
      open: () => store,
      restart(memoryIs) {
        origin = incarnation();
        if (memoryIs === "kept") return;
        rows = new Map();
        metadata = undefined;
      },
    },
    clock,
  );
}

describeConformance("a store with compare and swap, whose every fourth write loses a race", () =>
  virtualSetup((clock, incarnation) => casBackend(clock, incarnation, { grainMs: 0, conflicts: 0.25 })),
);
describeConformance("one whose clock shows whole seconds, and whose every other write loses a race", () =>
  virtualSetup(
    (clock, incarnation) => casBackend(clock, incarnation, { grainMs: 1_000, conflicts: 0.5 }),
    // Long waits must not move earlier proposals.
    { ...DEPLOYMENT, clockSkewMs: 60_000 },
  ),
);

describe("a store with compare and swap", () => {
  test("gets the same answers to random operations as the model, though every fourth write loses a race", async () => {
    const setUp = () =>
      virtualSetup((clock, incarnation) => casBackend(clock, incarnation, { grainMs: 0, conflicts: 0.25 }));
    const seen = new Set<string>();
    await expectAnswersOfModel({ setUp, runs: 100, seen });
    const kinds = ["granted", "held", "extended", "recreated", "not-owner", "quarantined"];
    expect([...seen]).toEqual(expect.arrayContaining([...kinds, '"released"', "BACKEND_METADATA_MISMATCH"]));
  });

  test("gives up, having changed nothing, when every write loses its race", async () => {
    const { context, time } = virtualSetup((clock, incarnation) =>
      casBackend(clock, incarnation, { grainMs: 0, conflicts: 1 }),
    );
    const session = await context.open();
    await expect(time.until(session.status(), { limitMs: 1_000 })).rejects.toMatchObject({
      code: "BACKEND_BUSY",
      effect: "none",
    });
  });

  test("never overstates a lock's remaining time, however coarse its clock", async () => {
    const { context, time } = virtualSetup((clock, incarnation) =>
      casBackend(clock, incarnation, { grainMs: 1_000, conflicts: 0 }),
    );
    const session = await context.open();
    await time.until(putInService(context, session), { limitMs: 1_000 });
    const reported: { readonly at: number; readonly remainingMs: number }[] = [];
    const watch = async (): Promise<void> => {
      const lock = { key: "k", owner: "0a", ttlMs: 3_300 };
      await session.acquire({ ...lock, proposal: context.proposal() });
      for (;;) {
        await context.waitMs(70);
        const at = context.nowMs();
        const { lock } = await session.inspect("k");
        if (lock === undefined) break;
        reported.push({ at, remainingMs: lock.remainingMs });
      }
    };
    await time.until(watch(), { limitMs: 20_000 });
    const lastSeenAt = reported.at(-1)?.at ?? 0;
    expect(reported.length).toBeGreaterThan(40);
    expect(reported.filter(({ at, remainingMs }) => at + remainingMs > lastSeenAt + 70 + 1)).toEqual([]);
    expect(reported.every(({ remainingMs }) => remainingMs >= 0)).toBe(true);
  });

  test("refuses a metadata record of another format, and leaves it alone", async () => {
    const { context, time } = virtualSetup((clock, incarnation) =>
      casBackend(clock, incarnation, { grainMs: 0, conflicts: 0, metadata: "somebody else's" }),
    );
    const session = await context.open();
    const refused = {
      code: "BACKEND_METADATA_MISMATCH",
      message: expect.stringContaining("somebody else's"),
    };
    for (let tries = 0; tries < 2; tries++) {
      await expect(time.until(session.status(), { limitMs: 1_000 })).rejects.toMatchObject(refused);
    }
  });
});

describe("the text of a record", () => {
  test("survives formatting and parsing, with and without a lock", () => {
    const where = { backend: "b", key: 'odd "key"\n' };
    const lock = { owner: "0f", fence: 9_007_199_254_740_990n, expiresAt: 12 };
    for (const stored of [
      { lock, counter: 9_007_199_254_740_990n, retainUntil: 99 },
      { lock: undefined, counter: 0n, retainUntil: 7 },
    ]) {
      expect(parseRecord(formatRecord(where.key, stored), where)).toEqual(stored);
    }
  });

  test("is rejected if it is malformed or belongs to another key", () => {
    const other = formatRecord("other", { lock: undefined, counter: 1n, retainUntil: 1 });
    for (const text of [
      "",
      "{}",
      "null",
      other,
      '{"ql":1,"key":"k","counter":"x","retainUntil":1}',
      "x".repeat(99),
    ]) {
      expect(() => parseRecord(text, { backend: "b", key: "k" })).toThrow(
        expect.objectContaining({ code: "BACKEND_WRONG_TYPE" }),
      );
    }
  });
});
