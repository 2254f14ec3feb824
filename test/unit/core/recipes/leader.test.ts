import { describe, expect, test } from "vitest";
import { OutcomeUnknownError, RolledBackError } from "../../../../src/core/errors/errors.js";
import type { Lease, QuorumLockError } from "../../../../src/index.js";
import { loseLease } from "../../../../src/testing/index.js";
import { createStage, startedClient, startedStage, type Client, type Stage } from "../locker/stage.js";

interface Candidate extends Client {
  /** The leases under which it led, and when it started and stopped leading. */
  readonly terms: { readonly lease: Lease; readonly fromMs: number; untilMs?: number }[];
  readonly stop: AbortController;
  readonly led: Promise<void>;
}

/** Candidates only poll. */
const HANDOVER_MS = 1_000;

/** Leads until it is asked to stop, and then takes `endsAfterMs` to finish. */
async function candidate(stage: Stage, endsAfterMs = 0): Promise<Candidate> {
  const client = await startedClient(stage);
  for (const link of client.links) link.setDelay({ toMs: [1, 1], backMs: [1, 1] });
  const terms: Candidate["terms"] = [];
  const stop = new AbortController();
  const led = client.locker.runAsLeader("scheduler", { signal: stop.signal }, async (lease) => {
    const term: Candidate["terms"][number] = { lease, fromMs: stage.time.trueMs() };
    terms.push(term);
    await aborted(lease.signal);
    await stage.time.sleep(endsAfterMs);
    term.untilMs = stage.time.trueMs();
  });
  led.catch(() => undefined);
  await stage.time.advance(20);
  return { ...client, terms, stop, led };
}

function aborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve();
    else signal.addEventListener("abort", () => resolve());
  });
}

describe("a leader", () => {
  test("needs no options", async () => {
    const { stage, locker } = await startedStage();
    const keys: string[] = [];
    await stage.wait(locker.runAsLeader("scheduler", (lease) => (keys.push(lease.key), lease.release())));
    expect(keys).toEqual(["scheduler"]);
  });

  test("sees an abort that came just as it won", async () => {
    const { stage, locker } = await startedStage();
    const stop = new AbortController();
    locker.on("acquired", () => stop.abort());
    const seen: boolean[] = [];
    await stage.wait(
      locker.runAsLeader(
        "scheduler",
        { signal: stop.signal },
        ({ signal }) => void seen.push(signal.aborted),
      ),
    );
    expect(seen).not.toContain(false);
  });

  test("hands over to the next waiter when it is asked to stop, with a larger token", async () => {
    const stage = createStage();
    const [a, b] = [await candidate(stage, 30), await candidate(stage)];
    await stage.time.advance(5_000);
    expect([a.terms.length, b.terms.length]).toEqual([1, 0]);
    a.stop.abort();
    await stage.wait(a.led);
    await stage.time.advance(HANDOVER_MS);
    const [before, after] = [a.terms[0], b.terms[0]];
    expect(before?.untilMs).toBeDefined();
    expect((after?.fromMs ?? 0) - (before?.untilMs ?? 0)).toBeLessThanOrEqual(HANDOVER_MS);
    expect(after?.lease.token).toBeGreaterThan(before?.lease.token ?? 0);
    expect(a.terms).toHaveLength(1);
  });

  test("learns of its loss before another one leads, and campaigns again when its function has ended", async () => {
    const stage = createStage();
    const [a, b] = [await candidate(stage, 300), await candidate(stage)];
    for (const link of a.links) link.hang();
    await stage.time.advance(1_000);
    expect(a.terms[0]?.lease.signal.reason).toMatchObject({ code: "LEASE_LOST" });
    for (const link of a.links) link.resume();
    await stage.time.advance(1_000);
    const abortedAtMs = (a.terms[0]?.untilMs ?? 0) - 300;
    expect(abortedAtMs).toBeLessThan(b.terms[0]?.fromMs ?? 0);
    b.stop.abort();
    await stage.wait(b.led);
    await stage.time.advance(HANDOVER_MS);
    expect(a.terms).toHaveLength(2);
  });

  test("waits without a ticket, so that an idle candidate writes nothing", async () => {
    const stage = createStage();
    await candidate(stage);
    const client = await startedClient(stage);
    // After this, the locker's calls bring a ticket to their first attempt.
    await stage.error(client.locker.acquire("scheduler", { waitMs: 300 }));
    void client.locker.runAsLeader("scheduler", {}, () => undefined).catch(() => undefined);
    await stage.time.advance(5_000);
    expect((await stage.session(0).inspect("scheduler")).waiting).toBeUndefined();
  });

  test("that resigns and campaigns again at once lets another candidate lead", async () => {
    const stage = createStage();
    const terms: number[] = [];
    const hosts = [await startedClient(stage), await startedClient(stage)];
    const campaigns = hosts.map(async ({ locker }, host) => {
      while (terms.length < 5) {
        await locker.runAsLeader("scheduler", {}, async (lease) => {
          terms.push(host);
          await stage.time.sleep(5_000);
          await lease.release();
        });
      }
    });
    await stage.wait(Promise.all(campaigns));
    expect(terms.filter((host, i) => host === terms[i - 1])).toEqual([]);
  });

  test("campaigns through an outage of all backends", async () => {
    const stage = createStage();
    const a = await candidate(stage);
    for (const link of a.links) link.kill();
    await stage.time.advance(600_000);
    expect(a.terms).toHaveLength(1);
    for (const link of a.links) link.revive();
    await stage.time.advance(2_000);
    expect(a.terms).toHaveLength(2);
  });

  test("ends when its function returns", async () => {
    const { stage, locker } = await startedStage();
    await stage.wait(locker.runAsLeader("a", {}, () => "done"));
    expect(await stage.owners("a")).toEqual([undefined, undefined, undefined]);
  });

  test("reports an error, lets another candidate lead, and campaigns again", async () => {
    const { stage, locker, events } = await startedStage();
    const error = new RangeError("broken");
    let terms = 0;
    const led = locker.runAsLeader("scheduler", {}, async (lease) => {
      if (++terms > 1) return lease.release();
      await stage.time.sleep(5_000);
      throw error;
    });
    const other = await candidate(stage);
    await stage.time.advance(5_000 + HANDOVER_MS);
    expect(events("warning")).toMatchObject([{ code: "CALLBACK_FAILED", key: "scheduler", error }]);
    expect([terms, other.terms.length]).toEqual([1, 1]);

    other.stop.abort();
    await stage.wait(led);
    expect(terms).toBe(2);
  });

  test("backs off while its function keeps failing, and starts over after a long term", async () => {
    const { stage, locker } = await startedStage();
    const termsMs = [...Array.from({ length: 20 }, () => 0), 31_000];
    const pausesMs: number[] = [];
    let failedAtMs: number | undefined;
    const led = locker.runAsLeader("a", {}, async (lease) => {
      if (failedAtMs !== undefined) pausesMs.push(stage.time.trueMs() - failedAtMs);
      const termMs = termsMs.shift();
      if (termMs === undefined) return lease.release();
      await stage.time.sleep(termMs);
      failedAtMs = stage.time.trueMs();
      throw new RangeError("broken");
    });
    await stage.wait(led);

    expect(pausesMs[0]).toBeLessThan(2_100);
    expect(Math.max(...pausesMs)).toBeGreaterThan(15_000);
    expect(Math.max(...pausesMs)).toBeLessThan(30_100);
    expect(pausesMs.at(-1)).toBeLessThan(2_100);
  });

  test.each([
    ["an abort", undefined],
    ["a close", "CLOSED"],
  ])("ends its backoff at once on %s", async (how, code) => {
    const { stage, locker } = await startedStage();
    const stop = new AbortController();
    const led = locker
      .runAsLeader("a", { signal: stop.signal }, () => Promise.reject(new RangeError("broken")))
      .catch((error: QuorumLockError) => error.code ?? error);
    await stage.time.advance(100);

    if (how === "an abort") stop.abort();
    else void locker.close();
    expect(await stage.lasting(led)).toBe(0);
    expect(await led).toBe(code);
  });

  test("stops quietly if its signal has rolled back a guarded transaction", async () => {
    const { stage, locker } = await startedStage();
    const stop = new AbortController();
    const led = locker.runAsLeader("a", { signal: stop.signal }, ({ signal }) => {
      stop.abort();
      throw new RolledBackError("a", { why: "its lease's signal has aborted" }, signal.reason);
    });
    await expect(stage.wait(led)).resolves.toBeUndefined();
  });

  test("rejects if its signal has stopped a guarded transaction that may have committed", async () => {
    const { stage, locker } = await startedStage();
    const stop = new AbortController();
    const led = locker.runAsLeader("a", { signal: stop.signal }, ({ signal }) => {
      stop.abort();
      throw new OutcomeUnknownError("a", "a procedure may have committed", signal.reason);
    });
    await expect(stage.wait(led)).rejects.toMatchObject({ code: "OUTCOME_UNKNOWN" });
  });

  test.for(["a plain abort", "an abort with a reason", "a drain", "a loss and a drain"])(
    "warns of an error that is thrown after %s, and doesn't campaign again",
    async (how) => {
      const { stage, locker, events } = await startedStage();
      const [stop, error] = [new AbortController(), new RangeError("canceled")];
      let terms = 0;
      const led = locker.runAsLeader("a", { signal: stop.signal }, async (lease) => {
        terms++;
        if (how.includes("loss")) await loseLease(lease);
        if (how.includes("drain")) void locker.close({ drainMs: 10_000 });
        else stop.abort(how.includes("reason") ? new Error("SIGTERM") : undefined);
        throw error;
      });
      await stage.wait(led);
      expect(events("warning")).toContainEqual(expect.objectContaining({ code: "CALLBACK_FAILED", error }));
      expect([terms, await stage.owners("a")]).toEqual([1, [undefined, undefined, undefined]]);
    },
  );

  test.for<[string, (reason: Error) => Error]>([
    ["wraps the error with which it has given up", (cause) => new Error("cannot lead", { cause })],
    ["includes an unknown outcome", () => new AggregateError([new OutcomeUnknownError("a")])],
  ])("rejects after a stop with an error that %s", async ([, errorFor]) => {
    const { stage, locker } = await startedStage();
    const [stop, reason] = [new AbortController(), new Error("the API key is wrong")];
    const error = errorFor(reason);
    const led = locker.runAsLeader("a", { signal: stop.signal }, () => {
      stop.abort(reason);
      throw error;
    });
    expect(await stage.error(led)).toBe(error);
  });

  test.for([
    { name: "RangeError", isLater: false },
    { name: "RangeError", isLater: true },
    { name: "AbortError", isLater: false },
  ])("rejects with the $name with which it has given up (later: $isLater)", async ({ name, isLater }) => {
    const { stage, locker } = await startedStage();
    const [stop, error] = [new AbortController(), Object.assign(new Error("the API has failed"), { name })];
    const led = locker.runAsLeader("a", { signal: stop.signal }, async () => {
      stop.abort(error);
      if (isLater) await stage.time.sleep(10);
      throw error;
    });
    expect(await stage.error(led)).toBe(error);
  });

  test.for([undefined, "SIGTERM", new Error("shutting down")])(
    "may end with the error of the signal that asked it to: %s",
    async (reason) => {
      const { stage, locker } = await startedStage();
      const stop = new AbortController();
      const led = locker.runAsLeader("a", { signal: stop.signal }, async ({ signal }) => {
        await aborted(signal);
        signal.throwIfAborted();
      });
      await stage.time.advance(20);
      stop.abort(reason);
      await stage.wait(led);
    },
  );

  test("may end with the error of a call to which it has passed the caller's signal", async () => {
    const { stage, locker } = await startedStage();
    const stop = new AbortController();
    await stage.wait(stage.client().locker.acquire("b"));
    const led = locker.runAsLeader("a", { signal: stop.signal }, async () => {
      await locker.acquire("b", { signal: stop.signal });
    });
    await stage.time.advance(100);
    stop.abort(new Error("shutting down"));
    await stage.wait(led);
  });

  test("is asked to end by a drain, so that the next one leads within a second", async () => {
    const stage = createStage();
    const [a, b] = [await candidate(stage, 30), await candidate(stage)];
    const startedAt = stage.time.trueMs();
    expect(await stage.wait(a.locker.close({ drainMs: 30_000 }))).toEqual({ unreleased: [] });
    await stage.wait(a.led);
    await stage.time.advance(HANDOVER_MS);
    expect((b.terms[0]?.fromMs ?? Infinity) - startedAt).toBeLessThan(HANDOVER_MS);
  });

  test("sees a close without a drain as a loss", async () => {
    const stage = createStage();
    const a = await candidate(stage);
    await stage.wait(a.locker.close());
    expect(a.terms[0]?.lease.signal.reason).toMatchObject({ code: "LEASE_LOST", reason: "closed" });
    expect(await stage.error(a.led)).toMatchObject({ code: "CLOSED" });
  });

  test("ends a campaign without an error when the signal aborts in the turn of the close", async () => {
    const stage = createStage();
    const [, b] = [await candidate(stage), await candidate(stage)];
    b.stop.abort();
    void b.locker.close({ drainMs: 1_000 });
    await stage.wait(b.led);
  });

  test("does not hide an error after a loss", async () => {
    const { stage, ...client } = await startedStage();
    const led = client.locker.runAsLeader("a", {}, async ({ signal }) => {
      await aborted(signal);
      throw new RangeError("cannot clean up redis://user:secret@host");
    });
    led.catch(() => undefined);
    await stage.time.advance(20);
    await stage.wait(client.locker.admin.forceRelease("a"));
    await stage.time.advance(1_000);
    expect(client.events("warning").map(({ message }) => message)).toEqual([
      'the leader function of "a" failed after losing leadership: cannot clean up redis://***@host',
    ]);
    void client.locker.close();
    expect(await stage.error(led)).toMatchObject({ code: "CLOSED" });
  });

  test("rejects invalid arguments by name", async () => {
    const { locker } = createStage().client();
    await expect(locker.runAsLeader("a", { waitMs: 1 } as never, () => 1)).rejects.toThrow(
      'unknown option "waitMs"; expected one of',
    );
    await expect(locker.runAsLeader("a", {}, "f" as never)).rejects.toThrow("must be a function");
    await expect(locker.runAsLeader("", {}, () => 1)).rejects.toThrow("a key must be");
  });
});

test("a candidate keeps standing after the longest possible wait", async () => {
  const stage = createStage();
  const [leader, standby] = [await candidate(stage), await candidate(stage)];
  const monthMs = 30 * 86_400_000;
  standby.process.suspend(monthMs);
  leader.stop.abort();
  await stage.time.advance(monthMs - 1_000);
  await stage.wait(leader.locker.acquire("scheduler", { ttlMs: 5_000, keepAlive: false }));
  await stage.time.advance(10_000);
  expect(standby.terms).toHaveLength(1);
});

describe("runAsLeader after a mismatch", () => {
  test("warns, and leads again once the change has been undone", async () => {
    const stage = createStage();
    const replica = await candidate(stage);
    await stage.wait(stage.client({ maxValidityMs: 90_000 }).locker.admin.changeServers());
    await stage.time.advance(10_000);
    expect(replica.terms).toMatchObject([{ untilMs: expect.any(Number) }]);
    expect(replica.events("warning")).toContainEqual(
      expect.objectContaining({ code: "DEPLOYMENT_MISMATCH", key: "scheduler" }),
    );

    await stage.wait(stage.client().locker.admin.changeServers());
    await stage.time.advance(70_000);
    expect(replica.terms[1]?.lease.remainingMs).toBeGreaterThan(0);
    replica.stop.abort();
    await stage.wait(replica.led);
  });

  test("stops campaigning when it is asked to", async () => {
    const stage = createStage();
    const replica = await candidate(stage);
    await stage.wait(stage.client({ maxValidityMs: 90_000 }).locker.admin.changeServers());
    await stage.time.advance(10_000);
    replica.stop.abort();
    expect(await stage.lasting(replica.led)).toBeLessThan(10);
    await replica.led;
  });

  test("rejects if the servers have never accepted the locker", async () => {
    const { stage } = await startedStage();
    const { locker } = stage.client({ maxValidityMs: 90_000 });
    expect(await stage.error(locker.runAsLeader("scheduler", () => undefined))).toMatchObject({
      code: "DEPLOYMENT_MISMATCH",
    });
  });
});
