/** A job runs once, however the membership changes meanwhile. */
import { describe, expect, test } from "vitest";
import { createJobs, type RunOnceOptions } from "../../../../src/jobs/index.js";
import { createStage, type Client, type Stage } from "../../core/locker/stage.js";

const QUICK = { maxValidityMs: 2_000, clockSkewMs: 0, ttlMs: 1_900, waitMs: 15_000 } as const;
const HOUR = 3_600_000;

/** The steps of a deployment that grows and shrinks: the list of servers, and those that leave. */
const STEPS = [
  { of: [0, 1, 2] },
  { of: [0, 1, 2, 3, 4] },
  { of: [0, 1, 2, 3, 4], without: ["b4", "b5"] },
] as const;

const SCHEDULES: Readonly<Record<string, (stage: Stage) => RunOnceOptions>> = {
  "a job with a period": () => ({ everyMs: HOUR }),
  "a job with a scheduled time": (stage) => ({
    scheduledAt: new Date(Math.floor(stage.time.process().wallMs() / 1_000) * 1_000),
  }),
};

type Trouble = (stage: Stage, server: number, host: Client) => void;

const TROUBLES: Readonly<Record<string, Trouble>> = {
  "all servers are well": () => undefined,
  "one server is dead": (_, server, { links }) => links[server]?.kill(),
  "one server restarts empty": (stage, server) => stage.memoryBackends[server]?.restart("lost"),
};

describe.each(Object.entries(SCHEDULES))("%s runs once from one server to three, five and three", (_, at) => {
  test.each(Object.entries(TROUBLES))("while %s", async (_, strike) => {
    for (const server of [0, 1, 2]) {
      const stage = createStage({ n: 5, seed: server + 1 });
      const options = at(stage);
      let ran = 0;
      const ask = (host: Client): Promise<unknown> =>
        stage.wait(createJobs(host.locker).runOnce("job", options, () => void ran++));
      await ask(stage.client({ ...QUICK, of: [0] }));
      for (const { of, ...how } of STEPS) {
        const host = stage.client({ ...QUICK, of });
        await ask(host);
        await stage.wait(host.locker.admin.changeServers(how));
        await ask(host);
        strike(stage, server, host);
        await stage.time.advance(20_000);
        await ask(host);
      }
      expect(ran, `server ${server}`).toBe(1);
    }
  });
});

test("runs a job although one member is dead, once the new members have answered", async () => {
  const stage = createStage({ n: 5 });
  const [old, young] = [stage.client({ ...QUICK, of: [0, 1, 2] }), stage.client(QUICK)];
  await stage.wait(old.locker.withLock("warm", () => undefined));
  for (const server of [2, 3, 4]) young.links[server]?.kill();
  const run = ({ locker }: Client): Promise<unknown> =>
    stage.wait(createJobs(locker).runOnce("job", { everyMs: HOUR }, () => undefined));
  expect(await run(young)).toMatchObject({ ran: false });
  for (const server of [3, 4]) young.links[server]?.revive();
  expect(await run(young)).toMatchObject({ ran: true });
  expect(await run(old)).toMatchObject({ reason: "already-ran" });
});

test('skips no run under ifUnknown "skip" when one server has become three before its period', async () => {
  const stage = createStage({ n: 3 });
  const outcomes: unknown[] = [];
  const run = async ({ locker }: Client): Promise<void> => {
    const options = { everyMs: HOUR, ifUnknown: "skip" } as const;
    outcomes.push((await stage.wait(createJobs(locker).runOnce("job", options, () => undefined))).ran);
    await stage.time.advance(HOUR);
  };
  const old = stage.client({ ...QUICK, of: [0] });
  await run(old);
  await run(old);
  const young = stage.client(QUICK);
  await stage.wait(young.locker.admin.changeServers());
  await stage.time.advance(HOUR);
  await run(young);
  await run(young);
  expect(outcomes).toEqual([false, true, true, true]);
});
