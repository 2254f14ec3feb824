/** Reentrant calls, in virtual time. */
import { expect, test } from "vitest";
import type { LockHeldError, WithLockOptions } from "../../../../src/index.js";
import { startedClient, startedStage, type Client, type Stage } from "../locker/stage.js";
import { tryWithDetails } from "../../../support/try-with-details.js";

const REENTRANT: WithLockOptions = { reentrant: true };

async function start(): Promise<{ stage: Stage; client: Client; locker: Client["locker"] }> {
  const { stage, ...client } = await startedStage();
  return { stage, client, locker: client.locker };
}

async function isFree(stage: Stage, key: string): Promise<boolean> {
  return (await stage.owners(key)).every((owner) => owner === undefined);
}

test("an inner call has the lease of the outer one, and sends no request", async () => {
  const { stage, client, locker } = await start();
  const sent = (): number => client.links.reduce((sum, { calls }) => sum + calls.acquire + calls.release, 0);
  const job = locker.withLock("a", REENTRANT, async (outer) => {
    const before = sent();
    const result = await locker.withLock("a", REENTRANT, (inner) => {
      return locker.withLock("a", REENTRANT, (innermost) => [inner.token, innermost.token]);
    });
    expect(result).toEqual([outer.token, outer.token]);
    expect(sent()).toBe(before);
    outer.assertHeld();
  });
  await stage.wait(job);
  await stage.time.advance(10);
  expect(await isFree(stage, "a")).toBe(true);
});

test.each([
  {
    of: "the inner call",
    outer: REENTRANT,
    inner: {},
    text: /is held by the enclosing withLock call, with token (\d+)/,
  },
  {
    of: "the outer call",
    outer: {},
    inner: REENTRANT,
    text: /is already held by this process, with token (\d+)/,
  },
])(
  "without the option of $of, it waits, and its error names the outer lease",
  async ({ outer, inner, text }) => {
    const { stage, locker } = await start();
    let token = 0;
    const job = locker.withLock("a", outer, (lease) => {
      token = lease.token;
      return locker.withLock("a", { ...inner, waitMs: 300 }, () => undefined);
    });
    const error = (await stage.error(job)) as LockHeldError;
    expect(error).toMatchObject({ code: "LOCK_HELD", key: "a" });
    expect(text.exec(error.message)?.[1]).toBe(String(token));
  },
);

test("two independent calls that want the same key aren't advised to be reentrant", async () => {
  const { stage, locker } = await start();
  const warnings: string[] = [];
  locker.on("warning", ({ message }) => warnings.push(message));
  const first = locker.withLock("a", () => stage.time.sleep(9_000));
  await stage.time.advance(100);

  const error = await stage.error(locker.withLock("a", { waitMs: 8_000 }, () => undefined));
  expect(error).toMatchObject({ code: "LOCK_HELD", heldHere: true });
  expect([error.message, ...warnings].join()).not.toContain("reentrant");
  await stage.wait(first);
});

test("inner calls that run side by side exclude each other", async () => {
  const { stage, locker } = await start();
  let inside = 0;
  const log: number[] = [];
  const inner = (i: number): Promise<void> =>
    locker.withLock("a", REENTRANT, async () => {
      expect(++inside).toBe(1);
      await stage.time.sleep(10);
      // A call nested in the inner call does not wait for it.
      await locker.withLock("a", REENTRANT, () => log.push(i));
      inside--;
    });
  await stage.wait(locker.withLock("a", REENTRANT, () => Promise.all([inner(1), inner(2), inner(3)])));
  expect(log).toEqual([1, 2, 3]);
});

test("an inner call that waits for its sibling ends after waitMs, or with its signal", async () => {
  const { stage, client, locker } = await start();
  const job = locker.withLock("a", REENTRANT, async () => {
    const first = locker.withLock("a", REENTRANT, () => stage.time.sleep(1_000));
    const late = locker.withLock("a", { ...REENTRANT, waitMs: 100 }, () => undefined);
    await expect(late).rejects.toThrow(/is in use by another call inside the same withLock/);
    const stop = new AbortController();
    const aborted = locker.withLock("a", { ...REENTRANT, signal: stop.signal }, () => undefined);
    stop.abort();
    await expect(aborted).rejects.toMatchObject({ code: "ABORTED" });
    await first;
    return locker.withLock("a", REENTRANT, () => "free again");
  });
  expect(await stage.wait(job)).toBe("free again");
  expect(client.events("acquireFailed")).toMatchObject([{ key: "a", reason: "held" }]);
});

test("an inner call doesn't report the key as held by its sibling if their lease has been lost", async () => {
  const { stage, locker } = await start();
  let late: Promise<number> | undefined;
  const job = locker.withLock("a", REENTRANT, async () => {
    const first = locker.withLock("a", REENTRANT, () => stage.time.sleep(2_000));
    late = locker.withLock("a", { ...REENTRANT, waitMs: 1_500 }, ({ token }) => token);
    for (const i of [0, 1, 2]) await stage.session(i).forceRelease("a");
    await Promise.allSettled([first, late]);
  });
  expect(await stage.error(job)).toMatchObject({ code: "LEASE_LOST" });
  expect(await late).toBeTypeOf("number");
});

test("a timer that outlives the job acquires the lock again", async () => {
  const { stage, locker } = await start();
  let later: Promise<number> | undefined;
  const token = await stage.wait(
    locker.withLock("a", REENTRANT, (lease) => {
      later = stage.time.sleep(100).then(() => locker.withLock("a", REENTRANT, (own) => own.token));
      return lease.token;
    }),
  );
  expect(await isFree(stage, "a")).toBe(true);
  expect(await stage.wait(later as Promise<number>)).toBeGreaterThan(token);
});

test("an inner call that nobody awaits keeps the lock until it ends", async () => {
  const { stage, locker } = await start();
  const other = await startedClient(stage);
  let inner: Promise<void> | undefined;
  await stage.wait(
    locker.withLock("a", REENTRANT, () => {
      inner = locker.withLock("a", REENTRANT, async (lease) => {
        await stage.time.sleep(3_000);
        lease.assertHeld();
      });
    }),
  );
  expect(await stage.wait(tryWithDetails(other.locker, "a"))).toMatchObject({ reason: "held" });
  await stage.wait(inner as Promise<void>);
  expect(await stage.wait(tryWithDetails(other.locker, "a"))).toMatchObject({ acquired: true });
});

test("an inner call acquires the lock again after the outer lease is lost", async () => {
  const { stage, locker } = await start();
  const job = locker.withLock("a", REENTRANT, async (outer) => {
    await locker.admin.forceRelease("a");
    await stage.time.sleep(1_000);
    expect(outer.signal.aborted).toBe(true);
    await locker.withLock("a", REENTRANT, (inner) => expect(inner.token).toBeGreaterThan(outer.token));
  });
  expect(await stage.error(job)).toMatchObject({ code: "LEASE_LOST", reason: "revoked" });
});

test("several keys: an inner call borrows those that are held, and acquires the others", async () => {
  const { stage, client, locker } = await start();
  const job = locker.withLock(["a", "b"], REENTRANT, async (outer) => {
    const before = client.events("acquired").length;
    await locker.withLock("b", REENTRANT, (inner) => expect(inner.token).toBe(outer.tokens.get("b")));
    await locker.withLock(["b", "a"], REENTRANT, (inner) => expect(inner.keys).toEqual(["b", "a"]));
    expect(client.events("acquired")).toHaveLength(before);
    await locker.withLock(["c", "b"], REENTRANT, async (inner) => {
      expect(inner.tokens.get("b")).toBe(outer.tokens.get("b"));
      expect(await isFree(stage, "c")).toBe(false);
    });
    expect(await isFree(stage, "c")).toBe(true);
    expect(await isFree(stage, "b")).toBe(false);
  });
  await stage.wait(job);
  expect([await isFree(stage, "a"), await isFree(stage, "b")]).toEqual([true, true]);
});

test("the option must be true or false, and belongs to withLock", async () => {
  const { stage, locker } = await start();
  const wrong = { reentrant: "yes" as never };
  expect(await stage.error(locker.withLock("a", wrong, () => undefined))).toMatchObject({
    option: "reentrant",
  });
  expect(await stage.error(locker.acquire("a", REENTRANT))).toMatchObject({ option: "reentrant" });
});

test("an inner call doesn't start if the lease that it borrows is lost while it waits for another key", async () => {
  const { stage, locker } = await start();
  const other = await startedClient(stage);
  await stage.wait(other.locker.acquire("b", { ttlMs: 1_500, keepAlive: false }));
  let hasStarted = false;
  const job = locker.withLock("a", REENTRANT, async () => {
    const inner = locker.withLock(["a", "b"], REENTRANT, () => (hasStarted = true));
    await stage.time.sleep(10);
    await other.locker.admin.forceRelease("a");
    await inner;
  });
  expect(await stage.error(job)).toMatchObject({ code: "LEASE_LOST" });
  expect(hasStarted).toBe(false);
});

test.each([["b"], [["a", "b"]]])(
  "warns if the callback of %j returns before a call that has borrowed its lease",
  async (keys) => {
    const { stage, client, locker } = await start();
    const listener = () => locker.withLock("b", REENTRANT, () => stage.time.sleep(100));
    await stage.wait(locker.withLock(keys as string, REENTRANT, () => void listener()));
    expect(client.events("warning")).toMatchObject([{ code: "UNAWAITED_WORK", key: "b" }]);
  },
);

test("doesn't warn of inner calls that are awaited, fail, or borrow nothing", async () => {
  const { stage, client, locker } = await start();
  const inner = (key: string, waitMs = 1_000) =>
    locker.withLock(key, { ...REENTRANT, waitMs }, () => stage.time.sleep(100));
  await stage.wait(
    locker.withLock("a", REENTRANT, () => Promise.allSettled([inner("a"), inner("a", 0), inner("a")])),
  );
  await stage.wait(locker.withLock("a", REENTRANT, () => void inner("b")));
  await stage.error(locker.withLock("a", REENTRANT, () => Promise.all([inner("a"), inner("a", 0)])));
  expect(client.events("warning")).toEqual([]);
});
