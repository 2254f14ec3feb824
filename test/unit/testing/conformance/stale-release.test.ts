/** Planted bugs in the release that skips the read. Each must fail the conformance case that is about it. */
import { expect, test } from "vitest";
import type { Backend } from "../../../../src/core/store/backend.js";
import { memory } from "../../../../src/backends/memory.js";
import { openSession } from "../../../../src/core/session/session.js";
import type { Store } from "../../../../src/core/store/store.js";
import { readKey } from "../../../../src/testing/conformance/one-record.js";
import type { LockRecord } from "../../../../src/core/protocol/lock-record.js";
import { conformanceCases } from "../../../../src/testing/conformance.js";
import { sessionsOf, virtualSetup, type MakeBackend } from "./virtual-context.js";

interface Bugs {
  readonly versionsStartOver?: true;
  /** The writes that keep the record's version. */
  readonly keepsVersion?: (before: LockRecord, next: LockRecord) => boolean;
  readonly sessionClockStandsStill?: true;
}

/** The memory backend without its fast path, and with versions that count the writes of a key. */
function countingBackend({ versionsStartOver, keepsVersion, sessionClockStandsStill }: Bugs): MakeBackend {
  return (clock, newIncarnation) => {
    const inner = memory({ clock, newIncarnation });
    const versions = new Map<string, number>();
    const open: Backend["open"] = (deployment): Store<unknown> => {
      const store = inner.open(deployment);
      return {
        ...store,
        fast: undefined,
        async read(keys, intent) {
          const read = await store.read(keys, intent);
          const version = versions.get(keys[0] ?? "");
          return { ...read, found: read.found.map((each) => each && { ...each, version }) };
        },
        async write([write], condition) {
          const { name: key, value: next, version } = write;
          const { key: record } = await readKey(store, key, { mayLockForMs: undefined });
          if ((record && versions.get(key)) !== version) return ["conflict"];
          const [outcome] = await store.write([{ ...write, version: record?.version }], condition);
          if (outcome === "conflict") return [outcome];
          const isKept = record !== undefined && keepsVersion?.(record.value, next) === true;
          if (!isKept) versions.set(key, (versions.get(key) ?? 0) + 1);
          return [{ version: versions.get(key) }];
        },
      };
    };
    const restart: typeof inner.restart = (memoryIs) => {
      inner.restart(memoryIs);
      if (versionsStartOver) versions.clear();
    };
    const backend = { ...inner, open, restart };
    if (!sessionClockStandsStill) return sessionsOf(backend, clock);
    return { ...backend, open: (deployment) => openSession(backend, deployment, { monotonicMs: () => 0 }) };
  };
}

async function run(name: string, bugs: Bugs): Promise<void> {
  const found =
    conformanceCases.find((each) => each.name.startsWith(name)) ?? expect.fail(`no case "${name}"`);
  const { context, drive } = virtualSetup(countingBackend(bugs));
  await drive?.(found.run(context));
}

test.each<[bug: string, caseName: string, bugs: Bugs]>([
  ["versions start over after a restart", "a release after a data loss", { versionsStartOver: true }],
  [
    "the session overlooks that its lock has expired",
    "an expired lock counts as none",
    { sessionClockStandsStill: true },
  ],
  [
    "a forced release keeps the version",
    "a release after a forced release is rejected",
    { keepsVersion: (_, next) => next.lock === undefined },
  ],
  [
    "raising the counter keeps the version",
    "a release keeps a counter",
    { keepsVersion: (before, next) => before.lock === next.lock },
  ],
])("the conformance list notices if %s", async (_bug, caseName, bugs) => {
  await run(caseName, {});
  await expect(run(caseName, bugs)).rejects.toMatchObject({ name: "ConformanceFailure" });
});

test("the conformance list notices if a takeover keeps the version and the session overlooks the expiry", async () => {
  const caseName = "a release after the lock has expired";
  await run(caseName, { sessionClockStandsStill: true });
  const running = run(caseName, { sessionClockStandsStill: true, keepsVersion: () => true });
  await expect(running).rejects.toMatchObject({ name: "ConformanceFailure" });
});
