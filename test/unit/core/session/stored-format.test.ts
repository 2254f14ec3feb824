/**
 * The parts of the stored format that the samples of the stores don't show. Before you edit an expectation,
 * read "Change the stored format" in CONTRIBUTING.md.
 */
import { expect, test, vi } from "vitest";
import { itemKeyOf } from "../../../../src/backends/memcached/store.js";
import { hashedKey } from "../../../../src/backends/shared/hashed-key.js";
import { formatRecord, recordIn } from "../../../../src/core/store/record-text.js";
import { fencingHeaders } from "../../../../src/guard/http.js";
import { redisMarkKey } from "../../../../src/guard/redis.js";
import { shortHash } from "../../../../src/core/locker/short-hash.js";
import { resolveOptions } from "../../../../src/core/options/locker.js";
import { memory } from "../../../../src/backends/memory.js";
import { formatDetached } from "../../../../src/core/locker/lease/detached-lock.js";
import { formatMetadata, parseMetadata } from "../../../../src/core/protocol/metadata-format.js";
import { longTtlMark, ownerSuffix, runSuffix } from "../../../../src/core/protocol/owner.js";
import { isVouchedFor } from "../../../../src/core/protocol/membership.js";
import { addressOf, serverAt } from "../../../../src/core/store/address.js";
import type { Locker } from "../../../../src/index.js";
import { ANY_DEPLOYMENT, createStage } from "../locker/stage.js";

const SLOTS = Array.from({ length: 16 }, (_, i) => `k#slot-${i + 1}`);
const noWork = (): void => undefined;

test.each<[string, (locker: Locker) => Promise<unknown>, readonly string[]]>([
  ["a multi-key lock", (locker) => locker.withLock(["k", "l"], noWork), ["k", "l"]],
  ["a leader", (locker) => locker.runAsLeader("k", {}, noWork), ["k"]],
  ["a writer", (locker) => locker.readWriteLock("k").withWrite(noWork), ["k", "k#slot-gate", ...SLOTS]],
  [
    "a semaphore",
    (locker) => Promise.all([1, 2].map(() => locker.semaphore("k", { permits: 2 }).acquire())),
    ["k#permit-1", "k#permit-2"],
  ],
])("%s locks the same keys as ever", async (_, use, keys) => {
  const stage = createStage({ n: 1 });
  const backend = stage.memoryBackends[0] ?? expect.fail("no backend");
  const store = { ...backend.open(ANY_DEPLOYMENT), fast: undefined, batches: undefined };
  const write = vi.spyOn(store, "write");
  Object.assign(backend, { open: () => store });

  await stage.wait(use(stage.client().locker));
  const locks = write.mock.calls.flatMap(([writes]) => writes);
  expect(new Set(locks.map(({ name }) => name))).toEqual(new Set(keys));
});

test("derives the same names and texts as ever", () => {
  expect(hashedKey("ü")).toBe("60/7474ca475a9724d7360aba71a56d5df77e61350e3f724cfa1f46e857e2d85f");
  expect(itemKeyOf("ql", "k".repeat(245))).toBe(`ql:k:${"k".repeat(245)}`);
  expect(itemKeyOf("ql", "k".repeat(246))).toBe("ql:h:IiWPo6SOGbA33OASH7bPSqaikEDQtbD-qwpl_ZoE65Y");
  expect(itemKeyOf("ql", "a b")).toBe("ql:h:yGh6CKpdbtIEQyj6aml6uOltw0KR6MIDSujDjm_MbWU");
  expect(longTtlMark(60_000, 30_000) + ownerSuffix("web 1")).toBe("~60000:web%201");
  expect(runSuffix("c0ffee", ownerSuffix("web"))).toBe("@c0ffee:web");
  expect(formatDetached({ key: "k", owner: "5ec2e7" })).toBe("ql1.NWVjMmU3IGs.b2f38f6a");
  expect(redisMarkKey("cart:{7}")).toBe("{7}:quorum-lock-mark:cart:{7}");
  expect(fencingHeaders({ key: "a b", token: 7 })).toEqual({ "Fencing-Key": "a%20b", "Fencing-Token": "7" });
});

test("derives the same memberships as ever, on any host", () => {
  const membershipOf = (...hosts: readonly string[]) => {
    const backends = hosts.map((host, i) => ({
      ...memory({ name: `db-${i}` }),
      address: addressOf({ server: serverAt({ host, port: 5432 }), namespace: ["app", "my locks;"] }),
    }));
    return resolveOptions({ backends }).deployment.list;
  };
  expect(membershipOf("b.internal", "127.0.0.1", "A.internal")).toEqual({
    id: "0a5af5f8a2fb",
    servers: ["a.internal", "b.internal", "localhost"].map((host) => `${host}:5432/app/my?locks?`),
    durable: 0,
    quorum: 2,
  });
  expect(membershipOf("a.internal").id).toBe("single");
  expect(membershipOf("x".repeat(300)).servers).toEqual([`${"x".repeat(200)}~7cdf7b86ed98`]);
  expect(shortHash("v.run.0.c0ffee", 16)).toBe("217394a3018aa59c");
});

test.each([
  ["blank", undefined],
  ["1a2b/1/2/30000 a:1/ql;b:1/ql;c:1/ql f1;f2", { initialMembers: ["f1", "f2"], isRetired: false }],
  ["1a2b/1/2/30000 a:1/ql;b:1/ql;c:1/ql -", { initialMembers: [], isRetired: false }],
  ["1a2b/1/2/30000 a:1/ql;b:1/ql;c:1/ql retired", { initialMembers: [], isRetired: true }],
])("reads and writes every field of a metadata record with the membership %s", (membershipText, state) => {
  const text = `ql1 v.run.0.c0ffee 9000 33000 ${membershipText}`;
  const agreed = {
    id: "1a2b",
    servers: ["a:1/ql", "b:1/ql", "c:1/ql"],
    durable: 1,
    quorum: 2,
    maxValidityMs: 30_000,
  };
  const membership = state && { ...agreed, ...state };
  const metadata = {
    incarnation: "v.run.0.c0ffee",
    quarantinedUntil: 9_000,
    quarantineMs: 33_000,
    membership,
  };
  expect([parseMetadata(text), formatMetadata(metadata)]).toEqual([metadata, text]);
});

test("reads and writes the time since which a server has kept its locks", () => {
  const text =
    "ql1 v.run.0.0123456789abcdef0123 0 33000 1a2b/0/1/30000 a:1/ql f1;unvouched intact=456789abcdef0123/7000";
  const metadata = parseMetadata(text) ?? expect.fail("no record");
  expect([metadata.intactSinceMs, metadata.membership && isVouchedFor(metadata.membership)]).toEqual([
    7_000,
    false,
  ]);
  expect(formatMetadata(metadata)).toBe(text);
});

test("reads and writes every field of a lock record, and refuses any other", () => {
  const text = '{"ql":1,"key":"k","owner":"o","fence":"6","expiresAt":8,"counter":"7","retainUntil":9}';
  const record = { lock: { owner: "o", fence: 6n, expiresAt: 8 }, counter: 7n, retainUntil: 9 };
  expect([recordIn(text)?.value, formatRecord("k", record)]).toEqual([record, text]);
  expect(recordIn(text.replace("{", '{"readers":2,'))).toBeUndefined();
});
