/** Two hosts run each common mistake. Only the wrong code may overlap their work, or keep the lock. */
import { Readable, Writable } from "node:stream";
import { expect, test } from "vitest";
import * as examples from "../../../examples/mistakes/callbacks.js";
import { createStage, startedClient } from "../../unit/core/locker/stage.js";

const mistakes = { ...examples };
const WORK_MS = 8_000;

interface Outcome {
  readonly mostAtOnce: number;
  readonly warnings: readonly string[];
  /** Whether a host still holds the lock, long after both have finished. */
  readonly isStuck: boolean;
}

async function runOnTwoHosts(example: (app: examples.App) => Promise<void>): Promise<Outcome> {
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

    const app: examples.App = {
      locker,
      invoices: [1],
      charge: () => work(),
      rebuild: (options) => work(options?.signal),
      sleep: time.sleep,
      rows: Readable.from(["row"]),
      file: new Writable({ write: (_row, _encoding, done) => void work().finally(done) }),
      pages: ["good", "bad"],
      load: (name, options) => (name === "bad" ? Promise.reject(failure) : work(options?.signal)),
      deposit: async () => start(),
      db: { transaction: (body) => body({}).then(() => work()) },
      consumer: { start: async () => start(), stop: async () => stop() },
      shutdown: shutdown.signal,
    };
    await example(app).catch((error: unknown) =>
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

const HARMLESS: Outcome = { mostAtOnce: 1, isStuck: false, warnings: [] };
const OVERLAPS: Outcome = { ...HARMLESS, mostAtOnce: 2 };
const STUCK: Outcome = { ...HARMLESS, isStuck: true };

const OUTCOMES: Record<keyof typeof mistakes, { wrong: Outcome; right?: Outcome }> = {
  notAwaiting: { wrong: OVERLAPS },
  returningStream: { wrong: OVERLAPS },
  ignoringSignal: { wrong: OVERLAPS },
  releasingEarly: { wrong: OVERLAPS },
  racingTimer: { wrong: OVERLAPS, right: { ...HARMLESS, warnings: ["LONG_HOLD"] } },
  racingAcquire: { wrong: STUCK },
  returningUnderUsing: { wrong: OVERLAPS },
  insideTransaction: { wrong: OVERLAPS },
  uncheckedTry: { wrong: OVERLAPS },
  expectingTtl: { wrong: STUCK },
  returningLeader: { wrong: { ...OVERLAPS, warnings: ["UNAWAITED_WORK"] } },
};

test.each(Object.keys(OUTCOMES) as (keyof typeof mistakes)[])(
  "%s only does harm when wrong",
  async (name) => {
    const { wrong, right = HARMLESS } = OUTCOMES[name];
    expect(await runOnTwoHosts(mistakes[name].wrong)).toEqual(wrong);
    expect(await runOnTwoHosts(mistakes[name].right)).toEqual(right);
  },
);
