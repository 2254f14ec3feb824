// Conclusions of `check` that are hard to provoke with real servers.
import { expect, test } from "vitest";
import type { Deployment, Finding, PeekReply, StatusReply } from "../../../src/core/store/backend.js";
import { membershipOf, toStored } from "../../../src/core/protocol/membership.js";
import { unread } from "../../../src/backends/shared/findings.js";
import { BackendError, type BackendErrorCode } from "../../../src/core/errors/errors.js";
import { checkReportText } from "../../../src/operator/cli/check/report.js";
import { outageRemedies, outageText, quorumStatus } from "../../../src/operator/diagnosis/backend-summary.js";
import {
  diagnose,
  findingsOf,
  type CheckFinding,
  type CheckReport,
} from "../../../src/operator/diagnosis/diagnose.js";
import type { BackendHealth } from "../../../src/core/admin/check-health.js";

const DEPLOYMENT: Deployment = {
  list: { id: "test", servers: ["a", "b", "c"], durable: 0, quorum: 2 },
  maxValidityMs: 60_000,
  clockSkewMs: 1_000,
  quarantineMs: 62_600,
  tokenRetentionMs: 604_800_000,
  restartGuard: "on",
};
const ALONE: Deployment = { ...DEPLOYMENT, list: { ...DEPLOYMENT.list, quorum: 1 } };
const IN_SERVICE: StatusReply = {
  kind: "in-service",
  identity: { serverId: "s", incarnation: "i", membership: toStored(membershipOf(DEPLOYMENT)) },
};

interface How {
  readonly offsetMs?: number;
  readonly uncertaintyMs?: number;
  readonly latencyMs?: number;
  readonly status?: PeekReply;
  readonly intactMs?: number;
  readonly findings?: readonly Finding[];
  readonly capabilities?: Partial<BackendHealth["capabilities"]>;
}

function seen(backend: string, how: How = {}): BackendHealth {
  const { offsetMs = 0, uncertaintyMs = 1, latencyMs = 1, status = IN_SERVICE, findings = [] } = how;
  return {
    backend,
    kind: "redis",
    capabilities: { ...how.capabilities } as BackendHealth["capabilities"],
    status: { kind: "reply", reply: status },
    latencyMs,
    health: { kind: "reply", reply: { server: "Redis 7.0.15", wallMs: 0, findings } },
    clock: { offsetMs, uncertaintyMs },
    intactMs: how.intactMs ?? Infinity,
    sameServerAs: [],
  };
}

function diagnosed(...examined: readonly BackendHealth[]): CheckReport {
  return diagnose(examined, DEPLOYMENT, new Map());
}

/** As "LEVEL TOPIC about: text". */
function bad(report: CheckReport): readonly string[] {
  return findingsOf(report)
    .filter(({ finding }) => finding.level !== "good")
    .map(
      ({ about, finding }: { about: string; finding: CheckFinding }) =>
        `${finding.level} ${finding.topic} ${about}: ${finding.text}`,
    );
}

test.each([
  { agesMs: [Infinity, Infinity, 0], back: undefined },
  { agesMs: [3_600_000, 3_600_000, 0], back: undefined },
  { agesMs: [Infinity, 3_540_000, 60_000], back: "59m" },
  { agesMs: [0, 60_000, 60_000], back: "1m" },
])("the records of a quorum go back $back, if the servers' go back $agesMs ms", ({ agesMs, back }) => {
  const report = diagnosed(...agesMs.map((intactMs, i) => seen(`s${i}`, { intactMs })));
  const text = `the servers' lock data only goes back ${back}, so a cron job with a longer minimum hold is refused`;
  expect(bad(report)).toEqual(back === undefined ? [] : [`warning min-hold all: ${text}`]);
});

test.each([
  { agesMs: [60_000, 60_000, 60_000], isAdvised: true },
  { agesMs: [Infinity, 60_000, 60_000], isAdvised: false },
])("--assume-new is advised for records that go back $agesMs ms: $isAdvised", ({ agesMs, isAdvised }) => {
  const { overall } = diagnosed(...agesMs.map((intactMs, i) => seen(`s${i}`, { intactMs })));
  const { remedy } = overall.find(({ topic }) => topic === "min-hold") ?? {};
  expect(remedy?.includes("--assume-new")).toBe(isAdvised);
});

test.each([
  { initialMembers: ["a", "b", "c"], isAdvised: false },
  { initialMembers: ["a", "b", "c", "unvouched"], isAdvised: true },
])(
  "--assume-new is advised for servers that have the initial members $initialMembers: $isAdvised",
  ({ initialMembers, isAdvised }) => {
    const membership = toStored(membershipOf(DEPLOYMENT), initialMembers);
    const status = { ...IN_SERVICE, identity: { ...IN_SERVICE.identity, membership } };
    const restarted = ["b", "c"].map((name) => seen(name, { intactMs: 60_000 }));
    const { overall } = diagnosed(seen("a", { status, intactMs: 60_000 }), ...restarted);
    const { remedy } = overall.find(({ topic }) => topic === "min-hold") ?? {};
    expect(remedy?.includes("init")).toBe(isAdvised);
  },
);

test.each([
  [999, []],
  [1_500, ["warning connection a: takes 1.5s to write"]],
])("a test lock whose write takes %i ms gets %j", (writeMs, expected) => {
  const examined = [seen("a"), seen("b"), seen("c")];
  expect(bad(diagnose(examined, DEPLOYMENT, new Map([["a", { writeMs }]])))).toEqual(expected);
});

test.each([
  ["votes", IN_SERVICE],
  ["is blank", { kind: "blank" } as PeekReply],
])("a failed health check is a problem, although the server %s", (_, status) => {
  const error = new BackendError("BACKEND_NO_PERMISSION", { backend: "a", detail: "permission denied" });
  const report = diagnosed(
    { ...seen("a", { status }), health: { kind: "fault", error } },
    seen("b"),
    seen("c"),
  );
  expect(bad(report)).toContain(
    "problem health a: its settings and storage could not be checked: permission denied",
  );
  expect(checkReportText(report)).not.toMatch(/^a: .*healthy/m);
});

test("a server whose settings were only partly read isn't called healthy", () => {
  const findings = [unread("storage", "its quota is unknown", "watch its metrics")];
  const report = diagnosed(seen("a", { findings }), seen("b"), seen("c"));
  expect(checkReportText(report)).toMatch(/^a: Redis 7.0.15, not fully checked/m);
});

test("clocks that are each near enough to ours may be too far from each other", () => {
  expect(bad(diagnosed(seen("a", { offsetMs: -800 }), seen("b"), seen("c", { offsetMs: 700 })))).toEqual([
    "warning clock a: its clock is 800ms behind this host's; the limit is 1s (--clock-skew)",
    "warning clock c: its clock is 700ms ahead of this host's; the limit is 1s (--clock-skew)",
    "problem clock all: the clocks of a and c are 1.5s apart; the limit is 1s (--clock-skew)",
  ]);
});

test.each([
  ["one server", [0, 0, -20_000]],
  ["most servers", [-20_000, -20_000, -20_000]],
])("NTP alone is never the advice for a clock that is only read at the start: %s", (_, offsets) => {
  const capabilities = { readsClockAtStart: true };
  const report = diagnosed(...offsets.map((offsetMs, i) => seen(`m${i}`, { offsetMs, capabilities })));
  const remedies = findingsOf(report).flatMap(({ finding }) =>
    finding.topic === "clock" ? finding.remedy : [],
  );
  expect(remedies).not.toEqual([]);
  for (const remedy of remedies) expect(remedy).toContain("restart");
});

test("a clock is not blamed for an offset within the uncertainty of a slow response", () => {
  const slow = { offsetMs: 1_400, uncertaintyMs: 1_000, latencyMs: 2_000 };
  expect(bad(diagnosed(seen("a"), seen("b"), seen("c", slow)))).toEqual([]);
});

test("this host's clock is blamed, once, when all backends agree", () => {
  expect(
    bad(
      diagnosed(
        seen("a", { offsetMs: -5_000 }),
        seen("b", { offsetMs: -5_010 }),
        seen("c", { offsetMs: -5_020 }),
      ),
    ),
  ).toEqual([
    "problem clock all: this host's clock is at least 5s ahead of most backends; the limit is 1s (--clock-skew)",
  ]);
});

test("a failed test lock is a problem whatever its cause, and that backend has no vote", () => {
  const refused = (["BACKEND_REFUSED", "BACKEND_TIMEOUT"] as const).map(
    (code, i) =>
      [
        "bc"[i] ?? "",
        { error: new BackendError(code, { backend: "bc"[i] ?? "", detail: "it says no" }) },
      ] as const,
  );
  expect(bad(diagnose([seen("a"), seen("b"), seen("c")], DEPLOYMENT, new Map(refused)))).toEqual([
    "problem test-lock b: cannot grant locks: it says no",
    "problem test-lock c: cannot grant locks: it says no",
    "problem quorum all: 1 of 3 ready, 2 needed: locks cannot be granted or renewed",
  ]);
});

test("one durable backend gets no warning, but one volatile backend and two of any kind do", () => {
  const warnings = (durable: boolean, ...names: readonly string[]): readonly string[] => {
    const examined = names.map((name) => seen(name, { capabilities: { durable } }));
    return bad(
      diagnose(examined, { ...DEPLOYMENT, list: { ...DEPLOYMENT.list, quorum: names.length } }, new Map()),
    );
  };
  expect(warnings(true, "a")).toEqual([]);
  expect(warnings(false, "a")).toEqual([expect.stringContaining("the only backend is not durable")]);
  expect(warnings(true, "a", "b")).toEqual([expect.stringContaining("a failure of either one")]);
});

test("a quorum that cannot lose another backend is a warning", () => {
  const status: StatusReply = {
    kind: "quarantined",
    remainingMs: 41_000,
    quarantineMs: 62_000,
    identity: IN_SERVICE.identity,
  };
  const report = diagnosed(seen("a"), seen("b"), seen("c", { status }));
  expect([report.votes, report.quorum]).toEqual([2, 2]);
  expect(bad(report)).toEqual([
    "warning state c: quarantined for 41s: it may have lost locks (restart, restore, first use or change-servers)",
    "warning quorum all: 2 of 3 ready, 2 needed: one more failure halts locking",
    "warning restart all: wait 41s before you restart the next server",
  ]);
});

const quarantinedFor = (remainingMs: number): How => ({
  status: { kind: "quarantined", remainingMs, quarantineMs: 62_000, identity: IN_SERVICE.identity },
});

test("quarantines that end at different times share one reason and one remedy", () => {
  const report = diagnosed(seen("a", quarantinedFor(5_000)), seen("b", quarantinedFor(41_000)), seen("c"));
  expect(outageText(report)).toMatch(/^No quorum: a and b may have lost locks[^;]*$/);
  expect(outageRemedies(report)).toEqual(["wait up to 41s; the quarantine ends automatically"]);
});

test("renewals are said to have stopped if too few backends respond, but not in a quarantine", () => {
  const error = new BackendError("BACKEND_NOT_CONNECTED", { backend: "b", detail: "refused" });
  const down = (name: string): BackendHealth => ({ ...seen(name), status: { kind: "fault", error } });
  const verdictBeside = (third: BackendHealth): string =>
    diagnosed(seen("a"), down("b"), third).availability.text;

  expect(verdictBeside(seen("c", quarantinedFor(5_000)))).toMatch(/locks cannot be granted$/);
  expect(verdictBeside(down("c"))).toMatch(/locks cannot be granted or renewed$/);
});

const FULL: Finding = { level: "problem", topic: "storage", text: "nearly out of memory" };

test.each<[BackendErrorCode, string, readonly Finding[]]>([
  ["BACKEND_BUSY", "granted or renewed", []],
  ["BACKEND_BUSY", "granted or renewed", [FULL]],
  ["BACKEND_READONLY", "granted or renewed", []],
  // Redis after a failed save.
  ["BACKEND_OUT_OF_MEMORY", "granted or renewed", []],
  ["BACKEND_OUT_OF_MEMORY", "granted", [FULL]],
])("if servers reject writes with %s, locks cannot be %s (findings: %j)", (code, what, findings) => {
  const rejecting = (backend: string): BackendHealth => ({
    ...seen(backend, { findings }),
    writeDenial: new BackendError(code, { backend, detail: "it rejects writes" }),
  });
  const { availability } = diagnosed(seen("a"), rejecting("b"), rejecting("c"));
  expect(availability.text).toBe(`1 of 3 ready, 2 needed: locks cannot be ${what}`);
});

test("a backend that is listed twice is among the reasons why there is no quorum", () => {
  const twins = [
    { ...seen("a"), sameServerAs: ["b"] },
    { ...seen("b"), sameServerAs: ["a"] },
  ];
  const report = diagnosed(...twins, seen("c", quarantinedFor(5_000)));
  expect(outageText(report)).toContain("b failed (the same server as another backend)");
  expect(outageRemedies(report)).toContain("point each backend to a separate server");
});

test("an adapter's findings are passed on unchanged", () => {
  const findings: readonly Finding[] = [
    { level: "problem", topic: "storage", text: "disk is full", remedy: "make room" },
    { level: "good", topic: "version", text: "Redis 7.0.15" },
  ];
  const report = diagnosed(seen("a", { findings }), seen("b"), seen("c"));
  expect(report.backends[0]?.findings[0]).toEqual({
    level: "problem",
    topic: "storage",
    text: "disk is full",
    remedy: "make room",
  });
  expect(report.backends[0]?.findings.some(({ topic }) => topic === "version")).toBe(false);
});

test("the summary comes first, and is the only place with a verdict", () => {
  const findings: Finding[] = [{ level: "problem", topic: "role", text: "a replica" }];
  const text = checkReportText(diagnosed(seen("a", { findings }), seen("b", { findings }), seen("c")));
  const [summary, ...rest] = text.split("\n\n");
  expect(summary).toMatch(
    /Summary: 3 problems, no warnings\. No quorum: a and b failed \(a replica\).*\n.*1 of 3 ready/,
  );
  expect(rest.join()).not.toMatch(/problems|quorum/);
});

test("backends without lock data get no all-clear", () => {
  const status = { kind: "reply", reply: { kind: "blank", intactMs: DEPLOYMENT.quarantineMs } } as const;
  const report = diagnosed(...["a", "b", "c"].map((name) => ({ ...seen(name), status })));
  expect(checkReportText(report)).toContain("Summary: no backend has any lock data yet");
  expect(checkReportText(report)).not.toMatch(/no problems/i);
  expect(quorumStatus(report).text).toBe("no lock data");
});

test("problems and their fixes come before warnings", () => {
  const warning: Finding = { level: "warning", topic: "storage", text: "nearly full", remedy: "add a disk" };
  const problem: Finding = { level: "problem", topic: "role", text: "a replica", remedy: "use its primary" };
  const examined = [seen("a", { findings: [warning] }), seen("b", { findings: [problem] }), seen("c")];
  const text = checkReportText(diagnose(examined, DEPLOYMENT, new Map()));
  const places = ["a replica", "nearly full", "use its primary", "add a disk"].map((each) =>
    text.indexOf(each),
  );
  expect(places).toEqual(places.toSorted((one, other) => one - other));
  expect(places).not.toContain(-1);
});

test.each<[string, Partial<BackendHealth>]>([
  [
    "its health check",
    seen("a", { findings: [{ level: "problem", topic: "access", text: "may only read" }] }),
  ],
  [
    "a probe",
    { writeDenial: new BackendError("BACKEND_NO_PERMISSION", { backend: "a", detail: "may only read" }) },
  ],
])("without a test lock, there is no quorum if %s shows that the user may only read", (_, evidence) => {
  const report = diagnose([{ ...seen("a"), ...evidence }], ALONE, new Map());
  expect([report.backends[0]?.state, quorumStatus(report).text]).toEqual(["refused", "no quorum"]);
  expect(outageText(report)).toContain("may only read");
});

const OFF = { ...DEPLOYMENT, restartGuard: "off" } as const;
const EMPTY = { kind: "blank", intactMs: undefined } as const;

test.each<readonly [string, readonly BackendHealth[], promise: RegExp]>([
  ["one server", [seen("a")], /pauses locking/],
  ["three servers", [seen("a"), seen("b"), seen("c")], /the next server may restart now/],
  ["a wiped server", [seen("a"), seen("b"), seen("c", { status: EMPTY })], /after its quarantine/],
])(
  'with restartGuard "off" and %s, it warns of two holders, and promises no quarantine',
  (_, examined, promise) => {
    const textOf = (deployment: Deployment): string =>
      checkReportText(diagnose(examined, deployment, new Map())).replace(/\s+/g, " ");
    expect([textOf(DEPLOYMENT), textOf(OFF)]).toEqual([
      expect.stringMatching(promise),
      expect.stringMatching(/warning restart .* two holders/),
    ]);
    expect(textOf(OFF)).not.toMatch(/pause|quarantin|may restart/);
    expect(textOf(DEPLOYMENT)).not.toContain("two holders");
  },
);

test.each([
  ["one is durable", { capabilities: { durable: true } }, "good"],
  ["all have been intact for a quarantine", {}, "good"],
  ["one has just started", { status: { ...EMPTY, intactMs: DEPLOYMENT.quarantineMs - 1 } }, "problem"],
  ["one may have lost data", { status: EMPTY }, "problem"],
] as const)("judges blank backends by whether they may have lost locks: %s", (_, how, level) => {
  const status = { ...EMPTY, intactMs: "capabilities" in how ? 0 : DEPLOYMENT.quarantineMs };
  const report = diagnosed(seen("a", { status }), seen("b", { status }), seen("c", { status, ...how }));
  expect(report.availability.level).toBe(level);
});

test.each([{ inProcess: true }, { grantsEverything: true, durable: true }] as const)(
  "a backend with %j gets no verdict on its restarts",
  (capabilities) => {
    expect(checkReportText(diagnose([seen("a", { capabilities })], ALONE, new Map()))).not.toMatch(
      /restart|durable/,
    );
  },
);
