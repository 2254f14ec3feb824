// The reports of `run` about failed and recovered backends.
import { EventEmitter } from "node:events";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { BackendError, type BackendErrorCode, NoQuorumError } from "../../../src/core/errors/errors.js";
import type { Locker } from "../../../src/core/api/locker.js";
import type { LockerEvents } from "../../../src/core/locker/report/events.js";
import type { BackendStatus } from "../../../src/core/locker/report/status.js";
import { majority, type QuorumRule } from "../../../src/core/protocol/quorum.js";
import { Redundancy } from "../../../src/operator/cli/run/redundancy.js";

const reported = vi.hoisted(() => [] as string[]);
vi.mock("../../../src/operator/cli/output/terminal.js", () => ({
  printError: (line: string) => reported.push(line),
}));
const conditionsOf = vi.hoisted(() => vi.fn<() => readonly object[]>());
const quorumRuleOf = vi.hoisted(() => vi.fn<() => QuorumRule>());
vi.mock("../../../src/operator/diagnosis/outage.js", () => ({ conditionsOf, quorumRuleOf }));

/** Two polls. */
const SETTLED_MS = 600;

beforeEach(() => {
  reported.length = 0;
  vi.useFakeTimers();
});
afterEach(() => {
  vi.useRealTimers();
});

interface Stage {
  readonly redundancy: Redundancy;
  set(backend: string, state: BackendStatus["state"]): void;
  fail(backend: string, code?: BackendErrorCode): void;
  /** Reports a renewal, which ended before the backend `slow` had answered. */
  renew(slow?: string): void;
}

/** By default five backends, a to e, with a quorum of three. `absent` never answered. */
function stage({ absent = "", names = ["a", "b", "c", "d", "e"], spares = "" } = {}): Stage {
  const faults = new Map<string, BackendError>();
  const onFault = ({ backend, error }: LockerEvents["backendError"]): void => void faults.set(backend, error);
  const states = new Map<string, BackendStatus["state"]>(names.map((name) => [name, "voting"]));
  conditionsOf.mockImplementation(() =>
    [...states].map(([backend, state]) => {
      const error = faults.get(backend);
      if (state === "faulty") return { backend, vote: "fault", code: error?.code, error };
      return { backend, vote: state === "quarantined" ? state : "not-awaited" };
    }),
  );
  const events = new EventEmitter();
  const locker = {
    on: (name: string, listener: () => void) => (events.on(name, listener), () => events.off(name, listener)),
    status: () => ({
      backends: [...states].map(([backend, state]) => ({
        backend,
        state,
        latencyMs: backend === absent ? undefined : 1,
      })),
    }),
  } as unknown as Locker;
  quorumRuleOf.mockReturnValue({
    quorum: majority(names.length - spares.length),
    listMajority: majority(names.length),
    isSpare: names.map((name) => spares.includes(name)),
  });
  const set: Stage["set"] = (backend, state) => void states.set(backend, state);
  return {
    redundancy: new Redundancy(locker, "k"),
    set,
    fail(backend, code = "BACKEND_NOT_CONNECTED") {
      set(backend, "faulty");
      onFault({ backend, error: new BackendError(code, { backend, detail: "not connected" }) });
      events.emit("backendError", { backend });
    },
    renew(slow) {
      const votes = [...states.keys()].map((backend) => ({
        backend,
        vote: backend === slow ? "no-answer" : "granted",
      }));
      events.emit("extended", { key: "k", votes });
    },
  };
}

test("says which backends failed, why, and how many are left, in one line for one moment", () => {
  const { redundancy, fail } = stage();
  redundancy.start();
  vi.advanceTimersByTime(60_000);
  expect(reported).toEqual([]);
  fail("a");
  vi.advanceTimersByTime(300);
  fail("c");
  vi.advanceTimersByTime(SETTLED_MS);
  expect(reported).toEqual([
    "backend a failed (not connected); backend c failed (not connected); 3 of 5 left, 3 needed: one more failure would lose the lock",
  ]);
});

test("says at the start what failed before the lock was granted", () => {
  const { redundancy, fail } = stage();
  fail("e");
  vi.advanceTimersByTime(60_000);
  expect(reported).toEqual([]);
  redundancy.start();
  vi.advanceTimersByTime(SETTLED_MS);
  expect(reported).toEqual(["backend e failed (not connected); 4 of 5 left, 3 needed"]);
});

test("leaves a server that never answered to check, as long as the others suffice", () => {
  const { redundancy, fail } = stage({ absent: "e" });
  fail("e");
  redundancy.start();
  vi.advanceTimersByTime(60_000);
  expect(reported).toEqual([]);
  fail("a");
  vi.advanceTimersByTime(60_000);
  expect(reported).toEqual([expect.stringMatching(/^backend a failed \(not connected\); 3 of 5 left/)]);
  fail("b");
  redundancy.stop();
  expect(reported.at(-1)).toMatch(/^backend b failed .*; backend e failed .*2 of 5 left/);
});

test("says that a backend is back, but not more often than every ten seconds", () => {
  const { redundancy, fail, set, renew } = stage();
  redundancy.start();
  fail("a");
  vi.advanceTimersByTime(SETTLED_MS);
  for (let second = 0; second < 9; second++) {
    set("a", "voting");
    renew();
    vi.advanceTimersByTime(500);
    fail("a");
    vi.advanceTimersByTime(500);
  }
  set("a", "voting");
  renew();
  expect(reported).toHaveLength(1);
  vi.advanceTimersByTime(2_000);
  expect(reported.slice(1)).toEqual(["backend a is back; all 5 backends hold the lock again"]);
});

test("says that a backend is back only after it has renewed the lock, even if it is always the slowest", () => {
  const { redundancy, fail, set, renew } = stage();
  redundancy.start();
  renew();
  fail("a");
  vi.advanceTimersByTime(SETTLED_MS);

  // It answers reads, but each of its renewals fails after the others have confirmed.
  for (let i = 0; i < 3; i++) {
    set("a", "voting");
    renew("a");
    vi.advanceTimersByTime(60_000);
    fail("a");
  }
  expect(reported).toHaveLength(1);

  set("a", "voting");
  renew("a");
  renew("a");
  vi.advanceTimersByTime(SETTLED_MS);
  expect(reported.slice(1)).toEqual(["backend a is back; all 5 backends hold the lock again"]);
});

test("says at once when too few are left, however little time has passed since the last line", () => {
  const { redundancy, fail } = stage();
  redundancy.start();
  fail("a");
  vi.advanceTimersByTime(SETTLED_MS);
  fail("b");
  vi.advanceTimersByTime(1_000);
  expect(reported).toHaveLength(1);
  fail("c");
  vi.advanceTimersByTime(SETTLED_MS);
  expect(reported.slice(1)).toEqual([
    "backend b failed (not connected); backend c failed (not connected); 2 of 5 left, 3 needed: " +
      "the lock cannot be renewed, and will be lost unless the backends recover",
  ]);
});

test("counts a backend that does not vote after a restart as missing, until it votes", () => {
  const { redundancy, set, renew } = stage();
  redundancy.start();
  set("d", "quarantined");
  vi.advanceTimersByTime(SETTLED_MS);
  expect(reported).toEqual(["backend d may have lost its data and is quarantined; 4 of 5 left, 3 needed"]);
  set("d", "voting");
  renew();
  vi.advanceTimersByTime(60_000);
  expect(reported.slice(1)).toEqual(["backend d is back; all 5 backends hold the lock again"]);
});

test("gives a reason for a backend that another deployment has taken", () => {
  const { redundancy, set } = stage();
  redundancy.start();
  set("b", "faulty");
  redundancy.stop();
  expect(reported).toEqual(["backend b failed (it belongs to another deployment); 4 of 5 left, 3 needed"]);
});

test("reports pending changes when a short job ends", () => {
  const { redundancy, fail } = stage();
  redundancy.start();
  fail("a");
  redundancy.stop();
  expect(reported).toEqual(["backend a failed (not connected); 4 of 5 left, 3 needed"]);
  fail("b");
  vi.advanceTimersByTime(60_000);
  redundancy.stop();
  expect(reported).toHaveLength(1);
});

test("gives up a wait when so many refuse the password that no quorum is left, and names them all", () => {
  const { redundancy, fail, set } = stage();
  for (const backend of ["a", "b", "c"]) fail(backend, "BACKEND_AUTH");
  set("c", "quarantined");
  const hopeless = redundancy.hopeless();
  vi.advanceTimersByTime(10_000);
  expect(hopeless.aborted).toBe(false);
  fail("c");
  vi.advanceTimersByTime(10_000);
  expect(hopeless.aborted).toBe(false);
  for (const backend of ["c", "d"]) fail(backend, "BACKEND_AUTH");
  vi.advanceTimersByTime(SETTLED_MS);
  const error: unknown = hopeless.reason;
  expect(error).toBeInstanceOf(NoQuorumError);
  expect((error as NoQuorumError).votes.map(({ backend, vote }) => `${backend} ${vote}`)).toEqual([
    "a fault",
    "b fault",
    "c fault",
    "d fault",
    "e not-awaited",
  ]);
});

test("says that the only backend evicts keys, and later that it is back", () => {
  const { redundancy, set, renew } = stage({ names: ["a"] });
  conditionsOf.mockReturnValue([{ backend: "a", vote: "quarantined", cause: "eviction" }]);
  redundancy.start();
  set("a", "quarantined");
  vi.advanceTimersByTime(SETTLED_MS);
  set("a", "voting");
  renew();
  redundancy.stop();
  expect(reported).toEqual([
    expect.stringMatching(/^backend a evicts keys/),
    "backend a is back; it holds the lock again",
  ]);
});

test("spares don't make up for a failed member", () => {
  const { redundancy, fail } = stage({ names: ["a", "b", "c"], spares: "bc" });
  redundancy.start();
  fail("a");
  vi.advanceTimersByTime(SETTLED_MS);
  expect(reported).toEqual([
    expect.stringContaining(
      "2 of 3 left, 2 needed; members: 0 of 1 left, 1 needed: the lock cannot be renewed",
    ),
  ]);
});
