/** Which operations may share a batch. A store checks the first one's condition on behalf of all. */
import { describe, expect, test } from "vitest";
import { BackendError, type BackendErrorCode } from "../../../../src/core/errors/errors.js";
import { batched, type Batched } from "../../../../src/core/session/batches.js";
import type { Condition, Intent, Read, Store } from "../../../../src/core/store/store.js";
import { lockWrite } from "../../../../src/core/store/records.js";

const RECORD = { lock: undefined, counter: 1n, retainUntil: 0 };
const SEEN: Read<number> = {
  now: { atLeastMs: 0, atMostMs: 0 },
  wall: undefined,
  metadata: { value: "metadata", version: 1 },
  origin: "here",
  serverId: "",
};
const CONDITION: Condition<number> = { seen: SEEN, underMetadata: true };
const INSPECT: Intent = { mayLockForMs: undefined };

const OPERATIONS = {
  "read of a lock": (on, key) => on.read(key, INSPECT),
  "write of a lock": (on, key) => on.write(lockWrite(key, RECORD, SEEN), CONDITION),
} satisfies Record<string, (on: Batched<number>, key: string) => Promise<unknown>>;

/** A store that records the size of each request. With `code`, it fails every batch. */
function setUp(code?: BackendErrorCode) {
  const sizes: number[] = [];
  const intents: unknown[] = [];
  const receive = ({ length }: readonly unknown[]): void => {
    sizes.push(length);
    if (code !== undefined && length > 1) throw new BackendError(code, { backend: "b", detail: "no" });
  };
  const requests: Partial<Store<number>> = {
    read: async (names, intent) => (receive(names), intents.push(intent), { ...SEEN, found: [] }),
    write: async (writes) => (receive(writes), writes.map(() => "written")),
  };
  const store = { ...requests, batches: { maxKeys: 40 } } as Store<number>;
  return { on: batched(store, { backend: "b", monotonicMs: () => 0 }), sizes, intents };
}

/** Fails unless operations of two kinds, which arrive in turns, travel in one batch per kind. */
async function expectApart<T>(
  one: T,
  other: T,
  send: (on: Batched<number>, key: string, kind: T) => Promise<unknown>,
): Promise<void> {
  for (const [first, second] of [
    [one, other],
    [other, one],
  ] as const) {
    const { on, sizes } = setUp();
    await Promise.all([first, second, first, second, first].map((kind, i) => send(on, `key-${i}`, kind)));
    expect(sizes).toEqual([3, 2]);
  }
}

describe("writes don't share a batch if only some of them", () => {
  test.each<readonly [string, Partial<Condition<number>>]>([
    ["may be lost in a crash", { mayBeLost: true }],
    ["depend on the metadata record", { underMetadata: false }],
  ])("%s", (_, difference) =>
    expectApart(CONDITION, { ...CONDITION, ...difference }, (on, key, condition) =>
      on.write(lockWrite(key, RECORD, SEEN), condition),
    ),
  );

  test.each<readonly [string, Partial<Read<number>>]>([
    ["have read another server", { origin: "elsewhere" }],
    ["have read another metadata record", { metadata: { value: "newer", version: 2 } }],
    ["have seen a data loss", { losses: 1 }],
    ["replace a record", { key: { value: RECORD, version: 1 } }],
  ])("%s", async (_, difference) => {
    const other = { ...SEEN, ...difference };
    await expectApart(SEEN, other, (on, key, seen) =>
      on.write(lockWrite(key, RECORD, seen), { ...CONDITION, seen }),
    );
  });
});

describe("a read", () => {
  test.each<Intent>([{ mayLockForMs: 1_000 }, { ...INSPECT, readOnly: true }])(
    "with the intent %o doesn't share a batch with plain reads",
    (other) => expectApart(INSPECT, other, (on, key, intent) => on.read(key, intent)),
  );

  test("tells the store the longest TTL of a batch", async () => {
    const { on, intents } = setUp();
    await Promise.all([2_000, 9_000, 1_000].map((ms) => on.read(`key-${ms}`, { mayLockForMs: ms })));
    expect(intents).toMatchObject([{ mayLockForMs: 9_000 }]);
  });
});

describe.each(Object.entries(OPERATIONS))("%s", (method, send) => {
  const isRead = method.startsWith("read");

  test("is sent by flush(), without waiting for the end of the turn", () => {
    const { on, sizes } = setUp();
    void send(on, "a");
    on.flush();
    expect(sizes).toEqual([1]);
  });

  test("fills a batch up to its limit", async () => {
    const { on, sizes } = setUp();
    await Promise.all(Array.from({ length: 50 }, (_, i) => send(on, `key-${i}`)));
    expect(sizes).toEqual([40, 10]);
  });

  test(`${isRead ? "may have" : "never has"} the same key twice in a batch`, async () => {
    const { on, sizes } = setUp();
    await Promise.all(["a", "a", "b"].map((key) => send(on, key)));
    expect(sizes).toEqual(isRead ? [3] : [2]);
  });

  // A write whose effect is unknown must not be sent again: a second forced release could hit the next
  // holder.
  test.each<readonly [BackendErrorCode, boolean]>([
    ["BACKEND_NO_PERMISSION", true],
    ["BACKEND_WRONG_TYPE", true],

    ["BACKEND_REFUSED", isRead],
    ["BACKEND_DISCONNECTED", false],
    ["BACKEND_TIMEOUT", false],
    ["BACKEND_BUSY", false],
  ])("is sent again alone after its batch has failed with %s: %s", async (code, isResent) => {
    const { on, sizes } = setUp(code);
    const [outcome] = await Promise.allSettled([send(on, "a"), send(on, "b")]);
    expect(sizes).toEqual(isResent ? [2, 1, 1] : [2]);
    expect(outcome).toMatchObject(isResent ? { status: "fulfilled" } : { reason: { code } });
  });
});
