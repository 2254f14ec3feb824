/** The record by which `quorum-lock run --min-hold` shows that it is alive. */
import { expect } from "vitest";
import { internalsOf } from "../../../../src/core/locker/internals.js";
import { resolveAcquire } from "../../../../src/core/options/calls.js";
import { recordKeyOf } from "../../../../src/core/protocol/job-state.js";
import { runIdOf } from "../../../../src/core/protocol/owner.js";
import { findFailedRun } from "../../../../src/operator/cli/run/failed-run.js";
import { RecordedRun } from "../../../../src/operator/cli/run/recorded-run.js";
import { waitUntil } from "../../../support/servers/wait-until.js";
import type { RecipeCase } from "./recipe-case.js";

export const runRecordCases: readonly RecipeCase[] = [
  {
    name: "a run is seen to be alive, also after its record was lost and taken again, and to have failed once it is gone",
    async run(hosts) {
      const [holder, late] = [await hosts.locker(), await hosts.locker()];
      const key = `${hosts.prefix}job`;
      const { engine } = internalsOf(holder);
      const find = () => findFailedRun(internalsOf(late).engine, key, new AbortController().signal);
      const options = resolveAcquire({ ttlMs: 3_000 }, engine.resolved, "callback");
      const run = new RecordedRun(engine, key, { ...options, minHoldMs: 30_000 });
      const { lease } = await run.start();
      expect(await find()).toBeUndefined();

      const recordKey = recordKeyOf(runIdOf(lease.lock.owner) ?? "");
      await late.admin.forceRelease(recordKey);
      await waitUntil({ what: "a new record", timeoutMs: 60_000 }, () => late.isLocked(recordKey));
      expect(await find()).toBeUndefined();

      await holder.close();
      expect(await find()).toMatchObject({ kind: "failed" });
    },
  },
];
