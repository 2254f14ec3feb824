import { describe, expect, test } from "vitest";
import { createVirtualTime, type VirtualTime } from "../../../src/testing/virtual-time.js";

const world = (seed = 1): VirtualTime => createVirtualTime({ seed });

/** Resolves after some turns of the microtask queue, without reading a clock. */
async function turns(n: number): Promise<void> {
  for (let i = 0; i < n; i++) await Promise.resolve();
}

describe("advance", () => {
  test("runs due timers in time order, and ties in the order they were scheduled", async () => {
    const time = world();
    const log: string[] = [];
    for (const [name, ms] of [
      ["c", 30],
      ["a", 10],
      ["b1", 20],
      ["b2", 20],
    ] as const) {
      void time.sleep(ms).then(() => log.push(`${name}@${time.trueMs()}`));
    }
    await time.advance(20);
    expect(log).toEqual(["a@10", "b1@20", "b2@20"]);
    expect(time.trueMs()).toBe(20);
    await time.advance(9.5);
    expect(log.length).toBe(3);
    await time.advance(0.5);
    expect(log.at(-1)).toBe("c@30");
  });

  test("follows chains of any length as long as they occasionally read a clock", async () => {
    const time = world();
    const process = time.process();
    let done = false;
    void (async () => {
      for (let i = 0; i < 100; i++) {
        await turns(90);
        process.now();
      }
      done = true;
    })();
    await time.advance(0);
    expect(done).toBe(true);
  });

  test("refuses to run concurrently, backwards or forever", async () => {
    const time = world();
    const running = time.advance(10);
    await expect(time.advance(10)).rejects.toThrow("already advancing");
    await running;
    await expect(time.advance(-1)).rejects.toThrow("a finite number");
    await expect(time.advance(Number.NaN)).rejects.toThrow("a finite number");
    await expect(time.advance(Number.POSITIVE_INFINITY)).rejects.toThrow("a finite number");
    expect(time.trueMs()).toBe(10);
  });

  test("passes on what a timer throws, as an uncaught error would end a process", async () => {
    const time = world();
    time.process().startTimer("work", 5, () => {
      throw new RangeError("from the timer");
    });
    await expect(time.advance(10)).rejects.toThrow("from the timer");
    await time.advance(10);
  });
});

describe("until", () => {
  test("advances just as far as the promise needs", async () => {
    const time = world();
    expect(
      await time.until(
        time.sleep(40).then(() => "done"),
        { limitMs: 100 },
      ),
    ).toBe("done");
    expect(time.trueMs()).toBe(40);
  });

  test("says so when the limit has passed, and stands at the limit", async () => {
    const time = world();
    await expect(time.until(time.sleep(101), { limitMs: 100 })).rejects.toThrow(
      "within 100 ms of virtual time",
    );
    expect(time.trueMs()).toBe(100);
    await time.until(time.sleep(100), { limitMs: 100 });
    expect(time.trueMs()).toBe(200);
  });

  test("fails when no event is left that could settle the promise", async () => {
    const time = world();
    const never = new Promise<never>(() => undefined);
    await expect(time.until(never, { limitMs: 100 })).rejects.toThrow("no event is left");
    expect(time.trueMs()).toBe(0);
  });
});

describe("a seed", () => {
  /** Several processes with random numbers, timers and proposals. */
  async function story(seed: number): Promise<string> {
    const time = world(seed);
    const log: unknown[] = [];
    for (const ratePpm of [0, 300, -5_000]) {
      const process = time.process({ ratePpm, wallOffsetMs: ratePpm });
      const live = async (): Promise<void> => {
        for (let i = 0; i < 20; i++) {
          await new Promise<void>((done) => process.startTimer("work", process.random() * 50, done));
          log.push(
            process.now(),
            process.nowIncludingSuspend(),
            String(process.propose()),
            process.newOwner(),
            time.random(),
          );
          if (process.random() < 0.2) process.suspend(process.random() * 100);
        }
      };
      void live();
    }
    await time.advance(2_000);
    return JSON.stringify(log);
  }

  test("gives the same run, byte for byte", async () => {
    expect(await story(42)).toBe(await story(42));
  });

  test("gives a different run than another seed", async () => {
    expect(await story(42)).not.toBe(await story(43));
  });

  test("gives processes owners of their own: 32 hexadecimal digits", () => {
    const time = world();
    const owners = [time.process(), time.process(), time.process()].flatMap((each) => [
      each.newOwner(),
      each.newOwner(),
    ]);
    expect(new Set(owners).size).toBe(6);
    for (const owner of owners) expect(owner).toMatch(/^[0-9a-f]{32}$/);
  });
});
