/** An application that names its jobs after its customers has a great many job records. */
import { expect } from "vitest";
import { openLocker } from "../../../src/config/index.js";
import { createJobs } from "../../../src/jobs/index.js";
import { describeWithServer } from "../../tools/servers/needs.js";
import { askPostgres, test } from "../with-servers.js";

const JOBS = 100_000;
const TABLE = "quorum_lock.quorum_lock";

await describeWithServer("postgres", "with 100,000 job records", (server) => {
  test.for([
    {
      command: "check",
      heapMb: 64,
      count: (text: string) => Number(/(\d+) jobs, none failing/.exec(text)?.[1]),
    },
    {
      command: "jobs --json",
      heapMb: 64,
      count: (text: string) => (JSON.parse(text) as { jobs: unknown[] }).jobs.length,
    },
    // A table is sorted and aligned, so all of its lines are kept.
    { command: "jobs", heapMb: 128, count: (text: string) => text.match(/^customer-/gm)?.length },
  ])("$command fits in a heap of $heapMb MB", async ({ command, heapMb, count }, { started, cli }) => {
    const { url } = await started(server);
    await storeJobs(url);

    const env = { QUORUM_LOCK_BACKENDS: url, NODE_OPTIONS: `--max-old-space-size=${heapMb}` };
    const run = cli(command.split(" "), { env });

    expect(await run.exited, run.stderr()).toBe(0);
    expect(count(run.stdout())).toBe(JOBS);
  });
});

/** Runs one job, and copies its record. */
async function storeJobs(url: string): Promise<void> {
  const locker = await openLocker({ file: false, env: {}, backends: [url] });
  await createJobs(locker)
    .runOnce("customer-", { everyMs: 86_400_000 }, () => undefined)
    .finally(() => locker.close());
  await askPostgres(
    url,
    `INSERT INTO ${TABLE} (key, owner, counter, expires_at, retain_until)
    SELECT key || n::text::bytea, owner, counter, expires_at, retain_until
    FROM ${TABLE}, generate_series(2, ${JOBS}) AS n WHERE key = '\\xff'::bytea || 'customer-'::bytea`,
  );
}
