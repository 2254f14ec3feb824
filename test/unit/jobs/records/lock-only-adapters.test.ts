/** Backends whose adapter has no methods for job records. */
import { expect, test } from "vitest";
import { memory, type MemoryBackend } from "../../../../src/backends/memory.js";
import type { Locker } from "../../../../src/index.js";
import type { Backend } from "../../../../src/core/store/backend.js";
import { jobCases } from "../../../../src/testing/conformance/job-cases.js";
import { runConformance } from "../../../../src/testing/index.js";
import { createJobs } from "../../../../src/jobs/index.js";
import { createStage, type Stage } from "../../core/locker/stage.js";

const QUICK = { maxValidityMs: 2_000, clockSkewMs: 100, ttlMs: 1_900, waitMs: 15_000 } as const;
const HOURLY = { everyMs: 3_600_000 } as const;

function removeJobs(backend: MemoryBackend): Backend {
  const openWithJobs = backend.open.bind(backend);
  const open: Backend["open"] = (deployment) => {
    const { listJobs: _list, ...locks } = openWithJobs(deployment);
    return locks;
  };
  return Object.assign(backend, { open });
}

function stageOf(...kinds: readonly ("jobs" | "locks")[]): Stage {
  const stage = createStage({ n: kinds.length });
  stage.memoryBackends.filter((_, i) => kinds[i] === "locks").forEach(removeJobs);
  return stage;
}

function refusalOf(backend: string): object {
  return { code: "BACKEND_UNSUPPORTED", backend, message: expect.stringContaining("only implements locks") };
}

test("the conformance suite skips its cases on jobs, and runs the others", async () => {
  const run = (only: string) => runConformance(() => removeJobs(memory()), { only });

  for (const { name } of jobCases) expect(await run(name)).toEqual({ passed: [], skipped: [name] });
  expect((await run("concurrent job swaps")).passed).toEqual([]);
  expect((await run("of several swaps on one read")).passed).toHaveLength(1);
  expect((await runConformance(() => memory(), { only: "concurrent job swaps" })).passed).toHaveLength(1);
});

test("a lock can be taken and inspected, without a warning", async () => {
  const stage = stageOf("locks", "locks", "locks");
  const client = stage.client(QUICK);
  const { locker } = client;

  const report = await stage.wait(locker.withLock("key", () => locker.admin.inspect("key")));

  expect(report.state).toBe("held");
  expect(client.events("warning")).toEqual([]);
  expect(JSON.stringify(locker.status().backends)).not.toMatch(/job/i);
});

test.for<[call: string, run: (locker: Locker) => Promise<unknown>]>([
  ["runOnce", (locker) => createJobs(locker).runOnce("report", HOURLY, () => undefined)],
  ["schedule", (locker) => createJobs(locker).schedule("report", { cron: "0 3 * * *" }, () => undefined)],
  ["reading a job", (locker) => createJobs(locker).get("report")],
  ["listing jobs", (locker) => createJobs(locker).list()],
  ["forgetting a job", (locker) => createJobs(locker).forget("report")],
])("%s refuses the backend by name, although the others form a quorum", async ([, run]) => {
  const stage = stageOf("jobs", "jobs", "locks");
  await expect(stage.wait(run(stage.client(QUICK).locker))).rejects.toMatchObject(refusalOf("b3"));
});

test.for([
  ["locks", "locks"],
  ["locks", "jobs"],
  ["jobs", "locks"],
] as const)(
  "without jobs, a server for %s is replaced by one for %s, and nothing is reported",
  async (kinds) => {
    const stage = stageOf(...kinds);
    await stage.wait(stage.client({ ...QUICK, of: [0] }).locker.withLock("key", () => undefined));

    const states: string[] = [];
    const changing = stage
      .client(QUICK)
      .locker.admin.changeServers({ without: ["b1"], onProgress: ({ state }) => void states.push(state) });

    expect((await stage.wait(changing)).servers).toEqual(["b2"]);
    expect(states).not.toContain("uncopied");
  },
);

test("a change of servers that would lose job records is refused until the jobs are forgotten", async () => {
  const stage = stageOf("jobs", "locks");
  const { locker } = stage.client({ ...QUICK, of: [0] });
  const run = () => stage.wait(createJobs(locker).runOnce("report", HOURLY, () => undefined));
  const change = () => stage.wait(stage.client(QUICK).locker.admin.changeServers({ without: ["b1"] }));
  await run();

  await expect(change()).rejects.toMatchObject(refusalOf("b2"));
  expect(await run()).toMatchObject({ reason: "already-ran" });

  await stage.wait(createJobs(locker).forget("report"));
  expect((await change()).servers).toEqual(["b2"]);
});
