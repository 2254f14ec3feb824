/** The label of a holder, and who sees it. */
import { hostname } from "node:os";
import { describe, expect, test } from "vitest";
import { createLocker, LockHeldError } from "../../../../src/index.js";
import { memory } from "../../../../src/backends/memory.js";
import { startedClient, startedStage, type Client, type Stage } from "../locker/stage.js";
import { tryWithDetails } from "../../../support/try-with-details.js";

describe("a label", () => {
  test("is host name and process id by default", async () => {
    const { stage, locker } = await startedStage();
    const lease = await stage.wait(locker.acquire("key"));
    expect(lease.toJSON().label).toBe(`${hostname()}:${process.pid}`.slice(-64));
  });

  test("of one lock overrides that of its locker", async () => {
    const { stage, locker, events } = await startedStage({ label: "web-1" });
    await stage.wait(locker.withLock("key", { label: "job 17, größer" }, () => undefined));
    await stage.wait(locker.acquire("other"));
    expect(events("acquired").map(({ label }) => label)).toEqual(["job 17, größer", "web-1"]);
  });

  test.each([
    ["nothing", ""],
    ["spaces", "  "],
    ["a number", 5 as never],
    ["65 characters", "x".repeat(65)],
    ["33 characters of two bytes", "ü".repeat(33)],
    ["a terminal sequence", "\u001b[31m"],
    ["two lines", "a\nb"],
    ["half a character", "\ud800"],
  ])("of %s is rejected", (_, label) => {
    expect(() => createLocker({ backends: [memory()], label })).toThrow(
      expect.objectContaining({ code: "INVALID_OPTION", option: "label", value: label }),
    );
  });
});

describe("a LOCK_HELD error", () => {
  /** A key that "web-1" holds, and another process that wants it. */
  async function heldKey(): Promise<{ readonly stage: Stage; readonly since: Date; readonly other: Client }> {
    const { stage, ...holder } = await startedStage({ label: "web-1" });
    const other = await startedClient(stage);
    const since = new Date(holder.process.wallMs());
    await stage.wait(holder.locker.acquire("key", { ttlMs: 60_000, keepAlive: false }));
    return { stage, since, other };
  }

  async function refusals(
    client: Client,
    waitsMs: readonly number[],
    stage: Stage,
  ): Promise<readonly unknown[]> {
    const waits = waitsMs.map((waitMs) =>
      client.locker.acquire("key", { waitMs }).catch((error: unknown) => error),
    );
    return stage.wait(Promise.all(waits));
  }

  test("names the holder and since when it has held the lock", async () => {
    const { stage, since, other } = await heldKey();
    const [asked, behind] = await refusals(other, [500, 400], stage);
    for (const error of [asked, behind]) {
      expect(error).toBeInstanceOf(LockHeldError);
      expect(error).toMatchObject({
        holder: { label: "web-1", process: `${hostname()}:${process.pid}`.slice(-64), heldSince: since },
      });
      const time = since.toISOString().replace(/\.\d+/, "");
      expect((error as Error).message).toContain(`lock "key" is held by web-1 since about ${time}`);
    }
  });

  test("looks up the holder once for all waiters that give up, and never without a wait", async () => {
    const { stage, other } = await heldKey();
    const before = other.links.map(({ calls }) => calls.read);
    const inspections = (): readonly number[] =>
      other.links.map(({ calls }, i) => calls.read - (before[i] ?? 0));
    expect(await stage.wait(tryWithDetails(other.locker, "key"))).toMatchObject({ reason: "held" });
    expect(inspections()).toEqual([0, 0, 0]);
    for (const link of other.links) link.setDelay({ toMs: [1, 1], backMs: [1, 1] });
    const errors = await refusals(other, new Array<number>(20).fill(300), stage);
    for (const error of errors) expect(error).toMatchObject({ holder: { label: "web-1" } });
    expect(inspections()).toEqual([1, 1, 1]);
  });

  test("names the holder on distant backends, however short the wait is", async () => {
    const { stage, other } = await heldKey();
    for (const link of other.links) link.setDelay({ toMs: [200, 200], backMs: [200, 200] });
    await stage.wait(other.locker.tryAcquire("key"));
    for (const error of await refusals(other, [500, 150], stage))
      expect(error).toMatchObject({ holder: { label: "web-1" } });
  });

  test("names the holder although it is this process", async () => {
    const { stage, locker } = await startedStage({ label: "web-1" });
    await stage.wait(locker.acquire("key", { ttlMs: 60_000, keepAlive: false }));
    const refused = locker.acquire("key", { waitMs: 500 }).catch((error: unknown) => error);
    expect(await stage.wait(refused)).toMatchObject({ holder: { label: "web-1" } });
  });

  test("names the writer to each reader of a process", async () => {
    const { stage, ...writer } = await startedStage({ label: "web-1" });
    const { locker } = await startedClient(stage);
    let end!: () => void;
    const written = writer.locker
      .readWriteLock("key")
      .withWrite(() => new Promise<void>((resolve) => (end = resolve)));
    await stage.time.advance(100);
    const reads = Array.from({ length: 2 }, () =>
      locker
        .readWriteLock("key")
        .withRead({ waitMs: 500 }, () => undefined)
        .catch((error: unknown) => error),
    );
    for (const refused of await stage.wait(Promise.all(reads))) {
      expect(refused).toMatchObject({ code: "LOCK_HELD", holder: { label: "web-1" } });
    }
    end();
    await stage.wait(written);
  });
});
