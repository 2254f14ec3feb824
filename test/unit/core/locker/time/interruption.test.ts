import { expect, test } from "vitest";
import { Deadline } from "../../../../../src/core/locker/time/deadline.js";
import { createInterruption, sleep } from "../../../../../src/core/locker/time/interruption.js";
import {
  createVirtualTime,
  type VirtualProcess,
  type VirtualTime,
} from "../../../../../src/testing/index.js";
import { drain } from "../stage.js";

interface Started {
  readonly time: VirtualTime;
  readonly process: VirtualProcess;
  readonly deadline: Deadline;
  /** When it was over, in ms of true time. */
  readonly overAt: readonly number[];
}

function started(deadlineMs: number): Started {
  const time = createVirtualTime({ seed: 1, drain });
  const process = time.process();
  const overAt: number[] = [];
  const since = process.now();
  const deadline = new Deadline(process, { since, deadlineMs }, () => overAt.push(time.trueMs()));
  return { time, process, deadline, overAt };
}

test("a deadline fires once, on time", async () => {
  const { time, overAt } = started(100);
  await time.advance(99);
  expect(overAt).toEqual([]);
  await time.advance(500);
  expect(overAt).toEqual([100]);
});

test("a deadline that passed during a stall gives the servers as long again, up to 100 ms", async () => {
  const { time, process, overAt } = started(100);
  process.stall(200);
  await time.advance(500);
  expect(overAt).toEqual([300]);
});

test("a cancelled deadline never fires, even while replies are being read", async () => {
  const early = started(100);
  await early.time.advance(50);
  early.deadline.cancel();
  await early.time.advance(500);
  expect(early.overAt).toEqual([]);
  const late = started(100);
  late.process.stall(200);
  await late.time.advance(200.5);
  late.deadline.cancel();
  late.deadline.cancel();
  await late.time.advance(500);
  expect(late.overAt).toEqual([]);
});

test("a sleep that was interrupted before it began takes no time", async () => {
  const time = createVirtualTime({ seed: 1, drain });
  const interruption = createInterruption();
  interruption.interrupt();
  await time.until(sleep(time.process(), 1_000, interruption), { limitMs: 2_000 });
  expect(time.trueMs()).toBe(0);
});

test("a deadline that is cancelled while it asks for more time never fires", async () => {
  const { time, process } = started(100);
  const overtimeMs = (): number => (deadline.cancel(), 0);
  let hasFired = false;
  const deadline = new Deadline(
    process,
    { since: process.now(), deadlineMs: 100, overtimeMs },
    () => (hasFired = true),
  );
  await time.advance(500);
  expect(hasFired).toBe(false);
});
