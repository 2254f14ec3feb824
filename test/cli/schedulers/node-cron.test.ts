/** `quorum-lock/node-cron` with the real node-cron: each scheduled time starts once. */
import cron, { type ScheduledTask, type TaskContext } from "node-cron";
import { afterEach, expect, test, vi } from "vitest";
import { memory } from "../../../src/backends/memory.js";
import { createLocker, type Locker } from "../../../src/index.js";
import { createRunCoordinator } from "../../../src/node-cron.js";
import { startedStage } from "../../unit/locker/stage.ts";

const HOSTS = 3;

const tasks: ScheduledTask[] = [];
const lockers: Locker[] = [];
afterEach(async () => {
  for (const task of tasks.splice(0)) await Promise.resolve(task.destroy()).catch(() => undefined);
  for (const locker of lockers.splice(0)) await locker.close();
});

test("one host runs each scheduled time, the others skip it", async () => {
  const backends = [memory(), memory(), memory()];
  const reports = new Map<string, string[]>();
  const report = ({ date, reason }: TaskContext): void => {
    const time = date.toISOString();
    reports.set(time, [...(reports.get(time) ?? []), reason ?? "ran"]);
  };
  for (let host = 1; host <= HOSTS; host++) {
    const locker = createLocker({ backends });
    const runCoordinator = createRunCoordinator(locker);
    const options = { name: "tick", distributed: true, runCoordinator };
    const task = cron.createTask("* * * * * *", () => undefined, options);
    lockers.push(locker);
    tasks.push(task);
    task.on("execution:finished", report);
    task.on("execution:skipped", report);
    await task.start();
  }
  const complete = (): string[][] => [...reports.values()].filter((each) => each.length >= HOSTS);
  await vi.waitFor(() => expect(complete().length).toBeGreaterThanOrEqual(3), 20_000);
  expect(complete().map((each) => each.sort())).toEqual(
    complete().map(() => ["not-elected", "not-elected", "ran"]),
  );
});

test("node-cron gets the reason why no host can run the task, before a background task times out after 5 s", async () => {
  const { stage, locker, links } = await startedStage({ waitMs: 20_000 });
  const { shouldRun } = createRunCoordinator(locker);
  for (const link of links) link.hang();
  const wallMs = stage.time.process().wallMs();
  const key = `nightly:${new Date(wallMs - (wallMs % 1_000)).toISOString()}`;
  expect(await stage.lasting(shouldRun(key).catch(() => undefined))).toBeLessThan(4_500);
  expect((await stage.error(shouldRun(key))).code).toBe("NO_QUORUM");
});
