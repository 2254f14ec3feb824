/** Job records move with the membership, and survive a rolling restart. */
import { describe, expect, test } from "vitest";
import type { MemoryBackend } from "../../../../src/backends/memory.js";
import type { ChangeProgress } from "../../../../src/core/admin/index.js";
import { createJobs } from "../../../../src/jobs/index.js";
import { readJob, swapJob } from "../../../../src/testing/conformance/one-record.js";
import {
  ANY_DEPLOYMENT,
  createStage,
  type Client,
  type ClientOptions,
  type Stage,
} from "../../core/locker/stage.js";

const QUICK = { maxValidityMs: 2_000, clockSkewMs: 100, ttlMs: 1_900, waitMs: 15_000 } as const;
const HOUR = 3_600_000;
const READ = { mayLockForMs: undefined } as const;

/** Runs one call in a process of its own, as the CLI does. */
async function command<T>(
  stage: Stage,
  options: ClientOptions,
  call: (client: Client) => Promise<T>,
): Promise<T> {
  const client = stage.client({ ...QUICK, ...options });
  for (const link of client.links) link.setDelay({ toMs: [1, 1], backMs: [1, 1] });
  const result = await stage.wait(call(client));
  await stage.wait(client.locker.close());
  return result;
}

/** What a cron job's next run does, and its warnings about the job. */
function cron(stage: Stage, of: readonly number[]): Promise<readonly string[]> {
  return command(stage, { of }, async (client) => {
    const outcome = await createJobs(client.locker).runOnce("job", { everyMs: HOUR }, () => undefined);
    const warnings = client
      .events("warning")
      .flatMap(({ message }) => (message.startsWith("job ") ? [message] : []));
    return [outcome.ran ? "ran" : outcome.reason, ...warnings];
  });
}

async function withFinishedRun(n: number, of: readonly number[]): Promise<Stage> {
  const stage = createStage({ n });
  await cron(stage, of);
  await stage.time.advance(5_000);
  return stage;
}

/** Resolves to a function that restarts the server with the metadata and the job record that it has now. */
async function snapshotOf(server: MemoryBackend): Promise<() => Promise<void>> {
  const store = server.open(ANY_DEPLOYMENT);
  const { metadata, job } = await readJob(store, "job", READ);
  return async () => {
    server.restart("lost");
    await store.swapMetadata(metadata?.value ?? "", undefined, "");
    if (job !== undefined) await swapJob(store, "job", job.value, await readJob(store, "job", READ));
  };
}

describe("change-servers", () => {
  test.each([
    { from: [0], to: [1] },
    { from: [0, 1, 2], to: [3, 4, 5] },
  ])("repeats no run, without a warning, from $from to $to", async ({ from, to }) => {
    const stage = await withFinishedRun(from.length + to.length, from);
    const without = from.map((i) => `b${i + 1}`);
    await command(stage, {}, ({ locker }) => locker.admin.changeServers({ without }));
    expect(await cron(stage, to)).toEqual(["already-ran"]);
  });

  test("keeps a run that is recorded during the change", async () => {
    for (const atMs of [1_000, 3_000, 4_000]) {
      const stage = createStage({ n: 2 });
      await command(stage, { of: [0] }, ({ locker }) => locker.admin.bootstrap());
      const changed = stage.client(QUICK).locker.admin.changeServers({ without: ["b1"] });
      await stage.time.advance(atMs);
      await cron(stage, [0, 1]);
      await stage.wait(changed);
      expect(await cron(stage, [1]), `at ${atMs} ms`).toEqual(["already-ran"]);
    }
  });

  test("neither repeats nor delays a job with a period", async () => {
    const stage = createStage({ n: 2 });
    await cron(stage, [0]);
    await stage.time.advance(HOUR / 2);
    await command(stage, {}, ({ locker }) => locker.admin.changeServers({ without: ["b1"] }));
    expect(await cron(stage, [1])).toEqual(["already-ran"]);
    await stage.time.advance(HOUR / 2);
    expect(await cron(stage, [1])).toEqual(["ran"]);
  });

  test("warns if the members can't list their jobs", async () => {
    const stage = await withFinishedRun(2, [0]);
    const [old] = stage.memoryBackends as readonly [MemoryBackend];
    Object.assign(old, { capabilities: { ...old.capabilities, lists: false } });
    const reports: ChangeProgress[] = [];
    await command(stage, {}, ({ locker }) =>
      locker.admin.changeServers({ onProgress: (each) => reports.push(each) }),
    );
    expect(reports.filter(({ state }) => state === "uncopied")).toMatchObject([{ servers: ["b1"] }]);
  });
});

describe("a rolling restart, with one short lock on another key after each restart,", () => {
  const ALL = [0, 1, 2];

  async function afterRestart(stage: Stage): Promise<void> {
    await command(stage, {}, ({ locker }) => locker.withLock("other", () => undefined));
    await stage.time.advance(5_000);
  }

  test("repeats no run, without a warning, if the servers restart empty", async () => {
    const stage = await withFinishedRun(3, ALL);
    for (const server of stage.memoryBackends) {
      server.restart("lost");
      await afterRestart(stage);
    }
    expect(await cron(stage, ALL)).toEqual(["already-ran"]);
  });

  test("repeats no run while another member is frozen", async () => {
    // With a long TTL, a request to the frozen member takes longer to time out than closing may take.
    const long = { maxValidityMs: 10_000, ttlMs: 10_000, waitMs: 60_000 };
    const stage = createStage({ n: 5 });
    await command(stage, long, ({ locker }) =>
      createJobs(locker).runOnce("job", { everyMs: HOUR }, () => undefined),
    );
    const withoutLast = <T>(call: (client: Client) => Promise<T>): Promise<T> =>
      command(stage, long, (client) => {
        client.links[4]?.hang();
        return call(client);
      });
    for (const server of stage.memoryBackends.slice(0, 4)) {
      server.restart("lost");
      await withoutLast(({ locker }) => locker.withLock("other", () => undefined));
      await stage.time.advance(30_000);
    }
    const outcome = await withoutLast(({ locker }) =>
      createJobs(locker).runOnce("job", { everyMs: HOUR }, () => undefined),
    );
    expect(outcome).toMatchObject({ ran: false, reason: "already-ran" });
  });

  test("keeps the last run if the servers restart from older snapshots", async () => {
    const stage = await withFinishedRun(3, ALL);
    const restarts = await Promise.all(stage.memoryBackends.map(snapshotOf));
    await stage.time.advance(HOUR);
    expect(await cron(stage, ALL)).toEqual(["ran"]);
    for (const restart of restarts) {
      await restart();
      await afterRestart(stage);
    }
    expect(await cron(stage, ALL)).toEqual(["already-ran"]);
  });

  test("continues a copy that an earlier process had no time to finish, and warned about", async () => {
    const stage = createStage();
    const names = Array.from({ length: 80 }, (_, i) => `job ${i}`);
    const slow = { ...QUICK, maxValidityMs: 30_000, ttlMs: 10_000 };
    await command(stage, slow, ({ locker }) =>
      Promise.all(names.map((name) => createJobs(locker).runOnce(name, { everyMs: HOUR }, () => undefined))),
    );
    const [server] = stage.memoryBackends as readonly [MemoryBackend];
    server.restart("lost");

    const warnings: string[] = [];
    for (let i = 0; i < 3; i++) {
      const { locker, links } = stage.client(slow);
      locker.on("warning", ({ message }) => warnings.push(message));
      for (const link of links) link.setDelay({ toMs: [40, 40], backMs: [40, 40] });
      await stage.wait(locker.withLock("other", () => undefined));
      await stage.wait(locker.close());
    }
    const page = await server.open(ANY_DEPLOYMENT).listJobs?.({ cursor: undefined, pageSize: 100 });
    expect(page?.keys).toHaveLength(names.length);
    expect(warnings).toContainEqual(expect.stringContaining("job records were not all copied"));
  });

  test("delays no lock, even if the job records never arrive, and delays closing by a second at most", async () => {
    const stage = await withFinishedRun(3, ALL);
    for (const server of stage.memoryBackends) {
      const { open } = server;
      const hanging: MemoryBackend["open"] = (deployment) => {
        const store = open(deployment);
        return {
          ...store,
          read: (kind, ...rest) =>
            kind === "job" ? new Promise(() => undefined) : store.read(kind, ...rest),
        };
      };
      Object.assign(server, { open: hanging });
    }
    stage.memoryBackends[0]?.restart("lost");

    const { locker } = stage.client(QUICK);
    expect(await stage.lasting(locker.withLock("other", () => undefined))).toBeLessThan(10);
    expect(await stage.lasting(locker.close())).toBeLessThan(1_100);
  });
});
