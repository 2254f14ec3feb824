/** Every way to start a job, and a world in which faults can strike at each step of a start. */
import { createLocker, type Backend, type Locker, type LockerOptions } from "../../../../src/index.js";
import { createJobs, type RunOnceOptions, type ScheduledRun } from "../../../../src/jobs/index.js";
import { parseCron } from "../../../../src/jobs/run/cron.js";
import { faulty } from "../../../../src/testing/index.js";
import type { Records } from "../../../../src/core/store/store.js";
import { changed } from "../../../tools/vitest/changed.js";
import { createStage } from "../../core/locker/stage.js";
import { HOUR, START } from "../world.js";

export const MINUTE = 60_000;
export const DAY = 24 * HOUR;
/** One minute after the start of a virtual world. */
export const CRON = "1 8 * * *";
export const DUE = new Date(START + MINUTE);

export type Job = (run: ScheduledRun) => unknown;
type Options = Pick<RunOnceOptions, "retries" | "retryDelayMs" | "ttlMs">;
export type World = Awaited<ReturnType<typeof createWorld>>;
/** Makes a host want the run at {@link DUE}. */
export type Way = (world: World, locker: Locker, options: Options, job: Job) => unknown;

/**
 * Where a fault strikes: just before the servers execute the read under the lock, its confirmation, or the
 * claim.
 */
export type Moment = "read" | "confirmation" | "claim";

export async function createWorld(members = 3) {
  // Loading croner takes real time.
  await parseCron({ cron: CRON, timeZone: "UTC" });
  const stage = createStage();
  const { time } = stage;

  let hosts = 0;
  /**
   * By server, the last version of the job's record that any host has read, until `stopReplication` is
   * called.
   */
  const replicated = new Map<Backend, Records<unknown>["found"][number]>();
  let isReplicating = true;

  function host(aheadMs = 0, options: Pick<LockerOptions, "logger"> = {}) {
    const label = `web-${++hosts}`;
    const lagging = new Set<Backend>();
    const hasWritten = new Set<Backend>();
    const system = time.process({ wallOffsetMs: aheadMs });
    let onRequest: ((moment: Moment) => unknown) | undefined;
    let writesUnderLock = 0;
    const watched = (backend: Backend): Backend => {
      const open: Backend["open"] = (deployment) => {
        const store = backend.open(deployment);
        return changed(store, {
          async read(kind, names, intent) {
            if (kind !== "job" || names[0] !== "job") return store.read(kind, names, intent);
            await onRequest?.("read");
            const read = await store.read(kind, names, intent);
            if (isReplicating) replicated.set(backend, read.found[0]);
            const isStale = !hasWritten.delete(backend) && lagging.has(backend);
            return isStale ? { ...read, found: [replicated.get(backend)] } : read;
          },
          async write(writes, condition) {
            const [{ kind, value }] = writes;
            if (kind === "job") {
              await onRequest?.(value.includes('"running"') ? "claim" : "confirmation");
              hasWritten.add(backend);
              writesUnderLock += locker.status().leases;
            }
            return store.write(writes, condition);
          },
        });
      };
      return changed(backend, { open });
    };
    const links = stage.memoryBackends
      .slice(0, members)
      .map((each) =>
        faulty(watched(each), { sleep: time.sleep, random: time.random, receive: system.awake }),
      );
    const locker = createLocker({ backends: links, system, label, ...options });
    const warnings: string[] = [];
    const messages: string[] = [];
    locker.on("warning", ({ code, message }) => (warnings.push(code), messages.push(message)));

    return {
      locker,
      system,
      label,
      links,
      warnings,
      messages,
      writesUnderLock: () => writesUnderLock,
      /**
       * From now on, these servers show the record as it was at `stopReplication`, except in the read after a
       * write.
       */
      readStale(servers: readonly number[]): void {
        for (const backend of stage.memoryBackends.filter((_, i) => servers.includes(i)))
          lagging.add(backend);
      },
      outage(ms: number): void {
        for (const link of links) link.kill();
        void time.sleep(ms).then(() => links.forEach((link) => link.revive()));
      },
      /** Holds back this host's requests while `fault` runs. */
      at(wanted: Moment, attempt: number, fault: () => unknown): void {
        let fromMs = attempt === 1 ? 0 : Infinity;
        createJobs(locker).on("jobFailed", () => (fromMs = time.trueMs() + 1_999));
        let struck: Promise<unknown> | undefined;
        onRequest = (moment) => {
          const isNow = moment === wanted && time.trueMs() >= fromMs && locker.status().leases > 0;
          if (isNow) struck ??= Promise.resolve(fault());
          // A fault that rejects only fails the requests that are under way.
          return struck?.catch((error: unknown) => {
            onRequest = undefined;
            throw error;
          });
        };
      },
    };
  }

  const operator = host().locker;
  await stage.wait(operator.withLock("ready", () => undefined));
  return {
    ...stage,
    host,
    admin: operator.admin,
    jobs: createJobs(operator),
    async stopReplication(): Promise<void> {
      await stage.wait(createJobs(operator).get("job"));
      isReplicating = false;
    },
    untilDue: () => time.sleep(Math.max(0, MINUTE - time.trueMs())),
  };
}

export function once(identity: RunOnceOptions): Way {
  return async ({ time }, locker, options, job) => {
    await time.advance(Math.max(0, MINUTE - time.trueMs()));
    createJobs(locker)
      .runOnce("job", { ...identity, ...options }, job)
      .catch(() => undefined);
  };
}

export const WAYS: Record<string, Way> = {
  schedule: (_, locker, options, job) => createJobs(locker).schedule("job", { cron: CRON, ...options }, job),
  "runOnce with scheduledAt": once({ scheduledAt: DUE }),
  "runOnce with everyMs": once({ everyMs: DAY }),
  "runOnce with cron": once({ cron: CRON }),
};

/** Makes one attempt, whatever `retries` is. Only a host that is there before {@link DUE} is asked. */
export const triggered: Way = async (world, locker, options, job) => {
  const scheduled = await createJobs(locker).schedule("job", { cron: "0 0 1 1 *", ...options }, job);
  if (world.time.trueMs() < MINUTE)
    world
      .untilDue()
      .then(() => scheduled.trigger())
      .catch(() => undefined);
};
