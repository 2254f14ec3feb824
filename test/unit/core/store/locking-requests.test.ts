/** Requests that the fast path leaves to the session, while others are released. */
import { expect, test } from "vitest";
import { memory } from "../../../../src/backends/memory.js";
import { openSession } from "../../../../src/core/store/session.js";
import type { BackendSession } from "../../../../src/core/store/backend.js";
import { DEPLOYMENT } from "../../../conformance/virtual-context.js";

const KEY = "job";
const OWNER = "alice";

/** A session whose fast path declines alice's requests, after a delay. */
async function openLateSession(): Promise<{ readonly session: BackendSession; readonly answer: () => void }> {
  const backend = memory();
  let answer = (): void => undefined;
  const late = new Promise<undefined>((resolve) => (answer = () => resolve(undefined)));
  const open: typeof backend.open = (deployment) => {
    const { fast, ...store } = backend.open(deployment);
    if (fast === undefined) throw new Error("the memory has no fast path");
    const acquire: typeof fast.acquire = (asked, text) =>
      asked.owner === OWNER ? late : fast.acquire(asked, text);
    return { ...store, fast: { ...fast, acquire, extend: () => late } };
  };
  const session = openSession({ ...backend, open }, { ...DEPLOYMENT, restartGuard: "off" });
  await session.status();
  return { session, answer };
}

const REQUEST = { key: KEY, owner: OWNER, ttlMs: 1_000, proposal: 1n };
const EXTENSION = { key: KEY, owner: OWNER, ttlMs: 1_000, token: 1n, fence: 1n, mayHeal: true };

test("a release cancels an acquire and an extension that the fast path declines later", async () => {
  const { session, answer } = await openLateSession();
  const asked = [session.acquire(REQUEST), session.extend(EXTENSION)];
  for (const owner of ["bob", OWNER, "carol"]) await session.release(KEY, owner);
  answer();
  const replies = await Promise.all(asked);
  expect(replies.map(({ kind }) => kind)).toEqual(["held", "not-owner"]);
  expect((await session.inspect(KEY)).lock).toBeUndefined();
});

test.each(["acquire", "extend"] as const)(
  "the releases of other owners do not cancel an %s",
  async (name) => {
    const { session, answer } = await openLateSession();
    await session.release(KEY, OWNER);
    const asked = name === "acquire" ? session.acquire(REQUEST) : session.extend(EXTENSION);
    await session.release("another job", OWNER);
    for (let i = 0; i < 2_000; i++) await session.release(KEY, `owner ${i}`);
    answer();
    expect((await asked).kind).toBe(name === "acquire" ? "granted" : "recreated");
  },
);
