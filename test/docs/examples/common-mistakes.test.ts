/**
 * Two hosts run each example of docs/locking/common-mistakes.md. Only the wrong code may overlap their work,
 * or keep the lock.
 */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { Readable, Writable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { compileFunction } from "node:vm";
import ts from "typescript-6";
import { expect, test } from "vitest";
import { createStage, startedClient } from "../../unit/core/locker/stage.js";
import { root } from "../package/installed.js";

const WORK_MS = 8_000;
const page = readFileSync(`${root}docs/locking/common-mistakes.md`, "utf8");
const mistakes = [
  ...page.matchAll(/^## (.*)\n([^]*?)```javascript\n\/\/ Wrong\n([^`]*)\/\/ Right\n([^`]*)```/gm),
].map(([, name, text = "", wrong = "", right = ""]) => ({
  name,
  wrong,
  right,
  overlaps: !text.includes("for the first ten minutes"),
  isStuck: text.includes("until the process exits"),
  warnings: /(no|without a) warning/.test(text) ? [] : [/warns with `(\w+)`/.exec(text)?.[1]],
}));

interface Outcome {
  readonly mostAtOnce: number;
  readonly warnings: readonly string[];
  /** Whether a host still holds the lock, long after both have finished. */
  readonly isStuck: boolean;
}

async function runOnTwoHosts(code: string): Promise<Outcome> {
  const stage = createStage();
  const { time } = stage;
  const hosts = [
    await startedClient(stage, { waitMs: 60_000 }),
    await startedClient(stage, { waitMs: 60_000 }),
  ];
  const failure = new Error("a bad page");
  const working = new Set<unknown>();
  let mostAtOnce = 0;

  const runs = hosts.map(async ({ locker }) => {
    const start = (): void => void (mostAtOnce = Math.max(mostAtOnce, working.add(locker).size));
    const stop = (): void => void working.delete(locker);
    const work = (signal?: AbortSignal): Promise<void> => {
      start();
      signal?.addEventListener("abort", stop);
      return time.sleep(WORK_MS).then(stop);
    };
    const shutdown = new AbortController();
    void time.sleep(WORK_MS).then(() => shutdown.abort());

    const names = {
      locker,
      once,
      pipeline,
      invoices: [1],
      charge: () => work(),
      rebuild: (options?: { signal: AbortSignal }) => work(options?.signal),
      sleep: time.sleep,
      rows: Readable.from(["row"]),
      file: new Writable({ write: (_row, _encoding, done) => void work().finally(done) }),
      pages: ["good", "bad"],
      load: (name: string, options?: { signal: AbortSignal }) =>
        name === "bad" ? Promise.reject(failure) : work(options?.signal),
      deposit: start,
      db: { transaction: async (body: () => unknown) => Promise.resolve(body()).then(() => work()) },
      consumer: { start, stop },
      shutdown: shutdown.signal,
    };
    // Node 20 lacks `await using`.
    const compiled = ts.transpile(`async function run() { ${code} }`, { target: ts.ScriptTarget.ES2022 });
    const example = compileFunction(`${compiled}; return run();`, Object.keys(names));
    await (example(...Object.values(names)) as Promise<void>).catch((error: unknown) =>
      expect(error).toBeOneOf([
        failure,
        expect.objectContaining({ code: expect.stringMatching(/^(TIMEOUT|LOCK_HELD)$/) }),
      ]),
    );
  });
  await stage.wait(Promise.all(runs));

  const warnings = hosts.flatMap(({ events }) => events("warning").map((warning) => warning.code));
  await time.advance(120_000);
  const isStuck = hosts.some(({ locker }) => locker.status().leases > 0);
  return { mostAtOnce, warnings: [...new Set(warnings)], isStuck };
}

test("every example is found", () => {
  expect(mistakes).toHaveLength(page.split("// Wrong").length - 1);
});

// middleware.test.ts runs the others, with Express.
test.each(mistakes.filter(({ wrong }) => !wrong.includes("app.post")))(
  "$name",
  async ({ wrong, right, warnings, overlaps, isStuck }) => {
    const harm = { mostAtOnce: overlaps ? 2 : 1, isStuck };
    expect(await runOnTwoHosts(wrong)).toEqual({ ...harm, warnings });
    expect(await runOnTwoHosts(right)).toEqual({
      mostAtOnce: 1,
      isStuck: false,
      warnings: right.includes("callbackTimeoutMs") ? ["LONG_HOLD"] : [],
    });
  },
);
