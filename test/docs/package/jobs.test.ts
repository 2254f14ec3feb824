/** Jobs are an entry point of their own in the published files. */
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { install, root, type Installed } from "./installed.js";

/** One name from each layer of jobs. */
const JOB_CODE = ["mergeJobs", "parseStoredJob", "tryStart", "ServerProbe", "forgetJob", "jobHandedOver"];
/** Only matches at the top level, so it skips what a function loads later. */
const STATIC_IMPORT = /^(?:import |export |const |let |require)[^"\n]*"(\.[^"]+\.js)"/gm;

function jobCodeIn(entry: string): readonly string[] {
  const files = new Set([join(root, entry)]);
  let code = "";
  for (const file of files) {
    const text = readFileSync(file, "utf8");
    for (const [, path = ""] of text.matchAll(STATIC_IMPORT)) files.add(join(dirname(file), path));
    code += text;
  }
  return JOB_CODE.filter((name) => code.includes(name));
}

test.each(["dist/lib", "dist/lib/commonjs"])(
  "a lock, its configuration and its metrics load no job code from %s",
  (folder) => {
    expect(jobCodeIn(`${folder}/jobs/index.js`)).toEqual(JOB_CODE);
    for (const entry of [
      "index.js",
      "config/index.js",
      "integrations/prometheus.js",
      "integrations/opentelemetry.js",
    ])
      expect(jobCodeIn(`${folder}/${entry}`), entry).toEqual([]);
  },
);

let project: Installed;
beforeAll(async () => {
  project = await install([]);
});
afterAll(() => project?.remove());

/** The locker is an ES module, and its jobs are CommonJS. */
function runMixed(code: string): Promise<string> {
  const program = `(async () => {
    const { createLocker, BackendError } = await import("quorum-lock");
    const { memory } = await import("quorum-lock/memory");
    const { createJobs } = require("quorum-lock/jobs");
    ${code}
    process.exit();
  })()`;
  return project.run(process.execPath, ["-e", program]);
}

test("a locker without jobs loads what it takes to copy their records to a new server", async () => {
  const printed = await runMixed(`
    const [a, b] = [memory({ name: "a" }), memory({ name: "b" })];
    const lockerOn = (...backends) => createLocker({ backends, maxValidityMs: 2_000, clockSkewMs: 0 });
    const run = (locker) => createJobs(locker).runOnce("report", { everyMs: 3_600_000 }, () => undefined);
    await run(lockerOn(a));
    await lockerOn(a, b).admin.changeServers({ without: ["a"] });
    console.log((await run(lockerOn(b))).reason);
  `);
  expect(printed).toBe("already-ran\n");
});

test("both builds share a locker's jobs, which follow a fake clock and show in the metrics", async () => {
  const printed = await runMixed(`
    const locker = createLocker({ backends: [memory()] });
    const jobs = createJobs(locker);
    globalThis.Date = class extends Date { static now = () => Date.parse("2001-01-20T12:00Z") };
    const { result } = await jobs.runOnce("once", { cron: "0 3 * * *" }, (run) => run.scheduledAt);
    await jobs.schedule("report", { cron: "0 3 * * *" }, () => undefined);

    const metrics = (await import("quorum-lock/prometheus")).createMetricsExporter(locker).text();
    const isShared = (await import("quorum-lock/jobs")).createJobs(locker) === jobs;
    console.log(JSON.stringify([isShared, result, metrics.includes('dlock_job="report"')]));
  `);
  expect(JSON.parse(printed)).toEqual([true, "2001-01-20T03:00:00.000Z", true]);
});

test("a backend that denies the other build its job records stays healthy", async () => {
  const printed = await runMixed(`
    const backend = memory({ name: "a" });
    const deny = () => Promise.reject(new BackendError("BACKEND_NO_PERMISSION", { backend: "a", detail: "denied" }));
    const denying = (store) => ({ ...store, read: (kind, ...rest) => (kind === "job" ? deny() : store.read(kind, ...rest)) });
    const locker = createLocker({ backends: [{ ...backend, open: (deployment) => denying(backend.open(deployment)) }] });
    await locker.withLock("ready", () => undefined);
    await createJobs(locker).get("report").catch(() => console.log(locker.status().backends[0].state));
  `);
  expect(printed).toBe("voting\n");
});
