/** Job records move with the membership, and survive a rolling restart. */
import { describe, expect, test } from "vitest";
import type { MemoryBackend } from "../../../../src/backends/memory.js";
import type { ChangeProgress } from "../../../../src/admin/index.js";
import {
  ANY_DEPLOYMENT,
  createStage,
  type Client,
  type ClientOptions,
  type Stage,
} from "../../locker/stage.js";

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
function cron(stage: Stage, of: readonly number[], everyMs = 1_000): Promise<readonly string[]> {
  return command(stage, { of }, async (client) => {
    const outcome = await client.locker.runOnce("job", { everyMs }, () => undefined);
    const warnings = client
      .events("warning")
      .flatMap(({ message }) => (message.startsWith("job ") ? [message] : []));
    return [outcome.ran ? "ran" : outcome.reason, ...warnings];
  });
}

async function withPausedJob(n: number, of: readonly number[]): Promise<Stage> {
  const stage = createStage({ n });
  await cron(stage, of);
  await stage.time.advance(5_000);
  await command(stage, { of }, ({ locker }) => locker.admin.pauseJob("job"));
  await stage.time.advance(5_000);
  return stage;
}

/** Resolves to a function that restarts the server with the metadata and the job record that it has now. */
async function snapshotOf(server: MemoryBackend): Promise<() => Promise<void>> {
  const store = server.open(ANY_DEPLOYMENT);
  const { metadata, job } = await store.readJob("job", READ);
  return async () => {
    server.restart("lost");
    await store.swapMetadata(metadata?.value ?? "", undefined, "");
    if (job !== undefined) await store.swapJob("job", job.value, await store.readJob("job", READ));
  };
}

describe("change-servers", () => {
  test.each([
    { from: [0], to: [1] },
    { from: [0, 1, 2], to: [3, 4, 5] },
  ])("keeps a job paused, without a warning, from $from to $to", async ({ from, to }) => {
    const stage = await withPausedJob(from.length + to.length, from);
    const without = from.map((i) => `b${i + 1}`);
    await command(stage, {}, ({ locker }) => locker.admin.changeServers({ without }));
    expect(await cron(stage, to)).toEqual(["paused"]);
  });

  test("keeps a pause that is written during the change", async () => {
    for (const atMs of [1_000, 3_000, 4_000]) {
      const stage = createStage({ n: 2 });
      await cron(stage, [0]);
      const changed = stage.client(QUICK).locker.admin.changeServers({ without: ["b1"] });
      await stage.time.advance(atMs);
      await command(stage, {}, ({ locker }) => locker.admin.pauseJob("job"));
      await stage.wait(changed);
      expect(await cron(stage, [1]), `at ${atMs} ms`).toEqual(["paused"]);
    }
  });

  test("neither repeats nor delays a job with a period", async () => {
    const stage = createStage({ n: 2 });
    await cron(stage, [0], HOUR);
    await stage.time.advance(HOUR / 2);
    await command(stage, {}, ({ locker }) => locker.admin.changeServers({ without: ["b1"] }));
    expect(await cron(stage, [1], HOUR)).toEqual(["already-ran"]);
    await stage.time.advance(HOUR / 2);
    expect(await cron(stage, [1], HOUR)).toEqual(["ran"]);
  });

  test("warns if the members can't list their jobs", async () => {
    const stage = await withPausedJob(2, [0]);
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

  test("keeps a job paused, without a warning, if the servers restart empty", async () => {
    const stage = await withPausedJob(3, ALL);
    for (const server of stage.memoryBackends) {
      server.restart("lost");
      await afterRestart(stage);
    }
    expect(await cron(stage, ALL)).toEqual(["paused"]);
  });

  test("keeps a job paused while another member is frozen", async () => {
    // With a long TTL, a request to the frozen member takes longer to time out than closing may take.
    const long = { maxValidityMs: 10_000, ttlMs: 10_000, waitMs: 60_000 };
    const stage = createStage({ n: 5 });
    await command(stage, long, ({ locker }) => locker.runOnce("job", { everyMs: 1_000 }, () => undefined));
    await command(stage, long, ({ locker }) => locker.admin.pauseJob("job"));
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
      locker.runOnce("job", { everyMs: 1_000 }, () => undefined),
    );
    expect(outcome).toMatchObject({ ran: false, reason: "paused" });
  });

  test("keeps a resume if the servers restart from snapshots with the pause", async () => {
    const stage = await withPausedJob(3, ALL);
    const restarts = await Promise.all(stage.memoryBackends.map(snapshotOf));
    await command(stage, {}, ({ locker }) => locker.admin.resumeJob("job"));
    for (const restart of restarts) {
      await restart();
      await afterRestart(stage);
    }
    expect(await cron(stage, ALL)).toEqual(["ran"]);
  });

  test("continues a copy that an earlier process had no time to finish, and warned about", async () => {
    const stage = createStage();
    const names = Array.from({ length: 80 }, (_, i) => `job ${i}`);
    const slow = { ...QUICK, maxValidityMs: 30_000, ttlMs: 10_000 };
    await command(stage, slow, ({ locker }) =>
      Promise.all(names.map((name) => locker.runOnce(name, { everyMs: HOUR }, () => undefined))),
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
    const { keys } = await server.open(ANY_DEPLOYMENT).listJobs({ cursor: undefined, pageSize: 100 });
    expect(keys).toHaveLength(names.length);
    expect(warnings).toContainEqual(expect.stringContaining("job records were not all copied"));
  });

  test("delays no lock, even if the job records never arrive, and delays closing by a second at most", async () => {
    const stage = await withPausedJob(3, ALL);
    for (const server of stage.memoryBackends) {
      const { open } = server;
      const hanging: MemoryBackend["open"] = (deployment) => ({
        ...open(deployment),
        readJob: () => new Promise(() => undefined),
      });
      Object.assign(server, { open: hanging });
    }
    stage.memoryBackends[0]?.restart("lost");

    const { locker } = stage.client(QUICK);
    expect(await stage.lasting(locker.withLock("other", () => undefined))).toBeLessThan(10);
    expect(await stage.lasting(locker.close())).toBeLessThan(1_100);
  });
});

describe.each([[[0]], [[0, 1, 2]]])("a pause that comes back from the snapshots of servers %j", (all) => {
  async function withLostResume(): Promise<Stage> {
    const stage = await withPausedJob(all.length, all);
    const restarts = await Promise.all(stage.memoryBackends.map(snapshotOf));
    await command(stage, {}, ({ locker }) => locker.admin.resumeJob("job"));
    for (const restart of restarts) await restart();
    return stage;
  }
  const WARNING: unknown = expect.stringContaining("may have lost a resume");

  test("is reported by every run, until an operator confirms it", async () => {
    const stage = await withLostResume();
    for (let i = 0; i < 2; i++) expect(await cron(stage, all)).toEqual(["paused", WARNING]);
    await command(stage, {}, ({ locker }) => locker.admin.pauseJob("job"));
    expect(await cron(stage, all)).toEqual(["paused"]);
  });

  test("is reported once by a host that schedules the job", async () => {
    const stage = await withLostResume();
    const host = stage.client(QUICK);
    await host.locker.schedule("job", { cron: "* * * * *" }, () => undefined);
    await stage.time.advance(130_000);
    const warnings = host.events("warning").filter(({ message }) => message.startsWith("job "));
    expect(warnings).toMatchObject([{ message: WARNING }]);
  });
});
