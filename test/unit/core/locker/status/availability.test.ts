import { expect, test } from "vitest";
import { CommandLineError, EXIT } from "../../../../../src/operator/cli/exit-codes.js";
import { explainedByOutage } from "../../../../../src/operator/cli/quorum-warning.js";
import { BackendError, createLocker } from "../../../../../src/index.js";
import { notConnectedFault, stuckDialFault } from "../../../../../src/core/store/backend-errors.js";
import type { Backend } from "../../../../../src/core/store/backend.js";
import type { Connectivity } from "../../../../../src/core/store/connectivity.js";
import { coverageText, findLocks, locksStatus } from "../../../../../src/operator/diagnosis/lock-summary.js";
import { outageRemedies, outageText } from "../../../../../src/operator/diagnosis/backend-summary.js";
import { diagnose } from "../../../../../src/operator/diagnosis/diagnose.js";
import { expectedVotes, outageOf } from "../../../../../src/operator/diagnosis/outage.js";
import type { FaultyBackend } from "../../../../../src/testing/index.js";
import { ANY_DEPLOYMENT, startedStage, type Stage } from "../stage.js";

const SLOW_LOGIN = stuckDialFault("b1", "still waiting for the login", undefined);
const WRONG_PASSWORD = new BackendError("BACKEND_AUTH", { backend: "b1", detail: "wrong password" });

test("an error names each backend that is out, and leaves out the healthy backend", async () => {
  const { stage, locker, links } = await startedStage();
  links[1]?.kill();
  links[2]?.hang();

  const { message } = await stage.error(locker.acquire("k", { waitMs: 3_000 }));
  expect(message).toMatch(
    /^no quorum for lock "k": b2 failed \(connection refused\); b3 did not respond in time\. Check/,
  );
});

test("with one backend quarantined and one down, every place names both, and gives each remedy once", async () => {
  const { stage, locker, links, events } = await startedStage();
  stage.memoryBackends[0]?.restart("lost");
  await stage.wait(locker.withLock("k", () => stage.time.sleep(5_000)));
  links[1]?.kill();

  const error = await stage.error(locker.acquire("k", { waitMs: 3_000 }));
  const report = diagnose(await stage.wait(locker.admin.checkHealth()), ANY_DEPLOYMENT, new Map());
  const texts = [
    error.message,
    events("warning").find(({ code }) => code === "QUORUM_LOST")?.message,
    outageOf(locker)?.text,
    [outageText(report), ...outageRemedies(report)].join(". "),
  ];

  expect(error).toMatchObject({ code: "QUARANTINED", retryAfterMs: expect.any(Number) });
  for (const text of texts) {
    expect(text).toMatch(/b1 may have lost locks[^;]*\(quarantined\)/);
    expect(text).toContain("b2 failed (connection refused)");
    expect(text).not.toContain("b3");
    expect(text?.match(/check that the server is running/gi)).toHaveLength(1);
  }
});

test("a leader candidate is told of a cause that turns up after the first warning", async () => {
  const { stage } = await startedStage({ n: 1 });
  const { locker, links, events } = stage.client();
  links[0]?.hang();
  const leading = locker.runAsLeader("leader", {}, () => undefined);
  await stage.time.advance(7_000);

  links[0]?.refuse(WRONG_PASSWORD);
  links[0]?.resume();
  await stage.time.advance(60_000);
  expect(events("warning")).toMatchObject([
    { code: "BACKEND_NOT_VOTING" },
    { code: "LONG_WAIT" },
    { code: "BACKEND_NOT_VOTING" },
    { code: "LONG_WAIT", message: expect.stringContaining("b1 failed (wrong password)") },
  ]);
  await stage.wait(Promise.allSettled([leading, locker.close()]));
});

test.for<[string, (link: FaultyBackend) => void]>([
  ["the call", (link) => link.hang()],
  ["the adapter", (link) => link.refuse(SLOW_LOGIN)],
])("a login that %s stops waiting for doesn't hide that the last one was rejected", async ([, stall]) => {
  const { stage, links } = await startedStage({ n: 1 });
  const link = links[0] as FaultyBackend;
  const connectivity: Connectivity = { connect: () => undefined, state: () => ({ kind: "closed" }) };
  const backend: Backend = { ...link, open: (deployment) => ({ ...link.open(deployment), connectivity }) };
  const locker = createLocker({ backends: [backend], maxValidityMs: 60_000, system: stage.time.process() });
  link.refuse(WRONG_PASSWORD);
  await stage.error(locker.acquire("k", { waitMs: 100 }));

  link.refuse(undefined);
  stall(link);
  const ended = stage.time.sleep(10_000).then(() => WRONG_PASSWORD);
  connectivity.state = () => ({
    kind: "dialing",
    forMs: 0,
    waitingFor: "the login",
    isPresumedDown: true,
    ended,
  });
  expect((await stage.error(locker.acquire("k", { waitMs: 100 }))).message).toContain(
    "b1 failed (wrong password)",
  );
});

test("a backend that can't list its keys is not down, and an empty partial listing gives no count", async () => {
  const { stage, links } = await startedStage({ n: 1 });
  const link = links[0] as FaultyBackend;
  const list = () =>
    Promise.reject(new BackendError("BACKEND_UNSUPPORTED", { backend: "b1", detail: "can't list" }));
  const backend: Backend = { ...link, open: (deployment) => ({ ...link.open(deployment), list }) };
  const locker = createLocker({ backends: [backend], maxValidityMs: 60_000, system: stage.time.process() });
  const faults: unknown[] = [];
  locker.on("backendError", (event) => faults.push(event));

  expect.soft(locksStatus(await stage.wait(findLocks(locker, {}))).text).toBe("locks unknown");
  expect([outageOf(locker), faults]).toEqual([undefined, []]);
});

test("a partial listing names its missing backends together, and gives their remedy once", async () => {
  const { stage, locker, links } = await startedStage();
  for (const link of links.slice(1)) link.kill();

  expect(coverageText(await stage.wait(findLocks(locker, {})))).toMatch(
    /^held locks may be missing: b2 and b3 failed \(connection refused\)\. Check that the server[^.]*$/,
  );
});

test("a new process doesn't blame a distant server whose first reply is still on its way", async () => {
  const { stage } = await startedStage();
  const { locker, links } = stage.client();
  links[0]?.setDelay({ toMs: [200, 200], backMs: [200, 200] });
  for (const link of links.slice(1)) link.kill();

  const { message } = await stage.error(locker.acquire("k", { waitMs: 150 }));
  expect(message).toContain(": b2 and b3 failed (connection refused). Check");
});

test("the warning about a first lock names a common cause once, beside a server that is only slow", async () => {
  const { stage } = await startedStage();
  const { locker, links, events } = stage.client();
  links[0]?.refuse(SLOW_LOGIN);
  for (const link of links.slice(1)) link.refuse(notConnectedFault(link.name, new Error("refused")));

  await stage.error(locker.acquire("k", { waitMs: 5_000 }));
  expect(events("warning").find(({ code }) => code === "LONG_WAIT")?.message).toContain(
    ": b1 failed (not connected: still waiting for the login); b2 and b3 failed (not connected: refused).",
  );
});

test("a statement to copy stays at the end of the line", async () => {
  const { stage, locker, links } = await startedStage({ n: 1 });
  links[0]?.refuse(
    new BackendError("BACKEND_NO_PERMISSION", { backend: "b1", detail: "denied", statement: "GRANT ALL" }),
  );
  await stage.error(locker.acquire("k"));

  const error = explainedByOutage(locker, new CommandLineError(EXIT.unavailable, "locks may be missing"));
  expect(String(error)).toMatch(/b1 failed \(denied\).*GRANT ALL$/);
  expect(error).toMatchObject({ details: ["locks may be missing"] });
});

test.for<[string, (stage: Stage, link: FaultyBackend) => unknown, readonly string[]]>([
  ["is healthy", () => undefined, ["voting", "voting", "not-awaited"]],
  ["is down", (_, link) => link.kill(), ["unreachable", "faulty", "fault"]],
  ["rejects the password", (_, link) => link.refuse(WRONG_PASSWORD), ["refused", "faulty", "fault"]],
  [
    "has restarted",
    (stage) => stage.memoryBackends[0]?.restart("lost"),
    ["quarantined", "quarantined", "quarantined"],
  ],
])("check, status() and errors agree about a backend that %s", async ([, harm, expected]) => {
  const { stage, locker, links } = await startedStage();
  harm(stage, links[0] as FaultyBackend);
  await stage.time.advance(5_000);
  await stage.wait(locker.withLock("k", () => undefined));

  const [checked] = diagnose(
    await stage.wait(locker.admin.checkHealth()),
    ANY_DEPLOYMENT,
    new Map(),
  ).backends;
  expect([checked?.state, locker.status().backends[0]?.state, expectedVotes(locker)[0]?.vote]).toEqual(
    expected,
  );
});
