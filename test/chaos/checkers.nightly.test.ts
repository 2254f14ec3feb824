import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { violationsOf } from "./checkers/all.js";
import { checkLock } from "./checkers/linearizability.js";
import { readHistory, type History, type LeaseRecord, type Line, type WriteRecord } from "./history.js";

interface Changes {
  readonly first?: Partial<LeaseRecord>;
  readonly second?: Partial<LeaseRecord>;
  readonly write?: Partial<WriteRecord>;
  readonly took?: readonly bigint[];
  readonly exclusion?: boolean;
  readonly stalls?: readonly { readonly fromMs: number; readonly toMs: number }[];
}

/** Two leases one after the other, the first of which expired, and a write of each. */
function history(changes: Changes = {}): History {
  const first: LeaseRecord = {
    lease: "a/1",
    client: "a",
    key: "key",
    token: 10n,
    attemptMs: 90,
    acquiredMs: 100,
    validUntilMs: 1_000,
    heldUntilMs: 970,
    extensions: [],
    signal: { atMs: 970, reason: "expired" },
    releasingMs: undefined,
    ...changes.first,
  };
  const second: LeaseRecord = {
    ...first,
    lease: "b/1",
    client: "b",
    token: 20n,
    attemptMs: 95,
    acquiredMs: 1_010,
    validUntilMs: 2_000,
    heldUntilMs: 1_500,
    signal: undefined,
    releasingMs: 1_500,
    ...changes.second,
  };
  const write: WriteRecord = {
    lease: "a/1",
    client: "a",
    key: "key",
    token: first.token,
    resource: "postgres",
    atMs: 200,
    answeredMs: 201,
    outcome: "accepted",
    why: undefined,
    ...changes.write,
  };
  return {
    judged: { exclusion: changes.exclusion ?? true },
    leases: [first, second],
    writes: [write],
    logs: [{ resource: "postgres", key: "key", tokens: changes.took ?? [first.token, second.token] }],
    stalls: new Map([["a", changes.stalls ?? []]]),
    ends: new Map([
      ["a", 5_000],
      ["b", 5_000],
    ]),
    refusals: new Map(),
    reads: [],
  };
}

function seen(changes: Changes): readonly string[] {
  return violationsOf(history(changes)).map(({ checker, what }) => `${checker}: ${what}`);
}

describe("the checkers", () => {
  test("see nothing wrong where nothing is", () => {
    expect(seen({})).toEqual([]);
  });

  test("see two leases held at once", () => {
    const changes: Changes = { second: { acquiredMs: 960 } };
    expect(seen(changes)).toEqual([
      expect.stringMatching(/^lock: key: lease b\/1 .* does not fit behind lease a\/1/),
    ]);
  });

  test("see a lease inside another one, and one that overlaps the longer of two", () => {
    const both = history({ first: { heldUntilMs: 3_000, validUntilMs: 3_000 } });
    const third = {
      ...(both.leases[1] as LeaseRecord),
      lease: "c/1",
      token: 30n,
      attemptMs: 1_900,
      acquiredMs: 2_000,
    };
    const all = { ...both, leases: [...both.leases, { ...third, heldUntilMs: 2_100 }] };
    expect(checkLock(all, true).map(({ what }) => what)).toEqual([
      expect.stringMatching(/lease b\/1 .* does not fit behind lease a\/1/),
      expect.stringMatching(/lease c\/1 .* does not fit behind lease a\/1/),
    ]);
  });

  test("only count that where exclusion is not promised", () => {
    const changes: Changes = { second: { acquiredMs: 960 }, exclusion: false };
    expect(seen(changes)).toEqual([]);
    expect(checkLock(history(changes), true)).toHaveLength(1);
  });

  test("let a lease that was over when it came have been held at some moment before", () => {
    expect(seen({ second: { acquiredMs: 1_000, heldUntilMs: 980 } })).toEqual([]);
    expect(seen({ second: { acquiredMs: 1_000, heldUntilMs: 950 } })).toHaveLength(1);
    const late = { acquiredMs: 1_400, heldUntilMs: 1_400 };
    expect(checkLock(history({ first: late }), true)).toEqual([]);
  });

  test("see a token twice", () => {
    expect(seen({ second: { token: 10n }, took: [10n, 10n] })).toEqual([
      expect.stringMatching(/^lock: key: the token of lease b\/1 .* was given out twice/),
    ]);
  });

  test("see a lower token of a lease that was acquired later", () => {
    expect(seen({ second: { token: 5n }, took: [10n] })).toEqual([
      expect.stringMatching(/^lock: key: lease a\/1 .* does not fit behind lease b\/1/),
    ]);
  });

  test("see a lower token of a later attempt, whatever is promised about exclusion", () => {
    expect(seen({ second: { token: 5n, attemptMs: 101 }, took: [10n], exclusion: false })).toEqual([
      expect.stringMatching(/^lock: key: lease a\/1 .* does not fit behind lease b\/1/),
    ]);
    expect(seen({ second: { token: 5n }, took: [10n], exclusion: false })).toEqual([]);
  });

  test("see a stale write that a resource took", () => {
    expect(seen({ took: [10n, 20n, 10n] })).toEqual([
      "resource: postgres took a write of key with token 10 after one with 20",
    ]);
  });

  test("see a write with a token of no lease", () => {
    expect(seen({ took: [10n, 15n, 20n] })).toEqual([
      "resource: postgres took a write of key with token 15 of no lease",
    ]);
  });

  test("see an accepted write that is not there", () => {
    expect(seen({ took: [20n] })).toEqual(["resource: postgres has lost 1 writes of key"]);
  });

  test("see a write refused as stale that was not", () => {
    expect(seen({ write: { outcome: "stale", atMs: 1_400, answeredMs: 1_401 } })).toEqual([]);
    const refused = "refused a write of key with token 10, though no newer one was there";
    // The newer holder came later.
    expect(seen({ write: { outcome: "stale" } })).toEqual([expect.stringContaining(refused)]);
  });

  test("see a loss signal that comes too early or too late, unless the process was stopped", () => {
    expect(seen({ first: { signal: { atMs: 940, reason: "expired" } } })).toEqual([
      expect.stringContaining("came 60.000 ms before the end of its validity"),
    ]);
    const late: Partial<LeaseRecord> = { signal: { atMs: 1_200, reason: "expired" } };
    expect(seen({ first: late })).toEqual([
      expect.stringContaining("came 200.000 ms after the end of its validity"),
    ]);
    expect(seen({ first: late, stalls: [{ fromMs: 900, toMs: 1_190 }] })).toEqual([]);
    expect(seen({ first: late, stalls: [{ fromMs: 500, toMs: 980 }] })).toHaveLength(1);
  });

  test("see a loss signal that never comes, unless the process was stopped", () => {
    const silent: Partial<LeaseRecord> = { signal: undefined };
    expect(seen({ first: silent })).toEqual(["loss signal: no signal of lease a/1 came in 4000 ms"]);
    expect(seen({ first: silent, stalls: [{ fromMs: 900, toMs: 4_900 }] })).toEqual([]);
  });
});

describe("the checkers of recipes", () => {
  const violations = (changes: Partial<History>): readonly string[] =>
    violationsOf({ ...history(), ...changes }).map(({ what }) => what);
  const read = { client: "c", key: "key", fromMs: 971, untilMs: 1_009 };

  test("see a read during a write", () => {
    const others = { ...read, key: "other", fromMs: 0 };
    expect(violations({ reads: [read, others] })).toEqual([]);
    expect(violations({ reads: [{ ...read, untilMs: 1_011 }] })).toEqual([
      "c read key from 971.000 to 1011.000 ms, while lease b/1 wrote",
    ]);
  });

  test("allow that where exclusion isn't promised", () => {
    expect(violations({ reads: [{ ...read, untilMs: 1_011 }], judged: { exclusion: false } })).toEqual([]);
  });
});

describe("a client that is stopped just after an extension", () => {
  function heldUntilMs(extension: { readonly atMs: number; readonly validUntilMs: number }): unknown {
    const lines: readonly Line[] = [
      { kind: "attempt", atMs: 90, lease: "a/1", key: "key" },
      { kind: "acquired", atMs: 100, lease: "a/1", token: "10", validUntilMs: 600 },
      { kind: "extended", lease: "a/1", ...extension },
    ];
    const folder = mkdtempSync(join(tmpdir(), "quorum-lock-history-"));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const path = join(folder, "a.jsonl");
    writeFileSync(path, lines.map((line) => `${JSON.stringify(line)}\n`).join(""));

    const files = [{ client: "a", path, endedMs: 9_000 }];
    return readHistory(files, { judged: { exclusion: true }, logs: [] }).leases[0]?.heldUntilMs;
  }

  test("doesn't count as the holder until it resumes and finds its lease expired", () => {
    expect(heldUntilMs({ atMs: 4_000, validUntilMs: 4_000 })).toBe(600);
  });

  test("does count as the holder if its lease claims any validity", () => {
    expect(heldUntilMs({ atMs: 4_000, validUntilMs: 4_001 })).toBe(4_001);
  });
});
