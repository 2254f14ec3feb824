/** The application: it makes the calls of a scenario through the public API, and records what it sees. */
import { QuorumLockError, type Lease, type MultiLease, type ReadLease } from "../../../../src/index.js";
import { START_MS } from "../../process.js";
import { holdText, type CallRecord, type Hold } from "../history.js";
import { minHoldMsOf, PERMITS, type LeaseCall, type Step } from "../scenario.js";
import type { Audit } from "./audit.js";
import type { Faults } from "./faults.js";
import type { Resource } from "./resource.js";
import { BEGIN_MS, type Host, type World } from "./world.js";

/** After this long, or after its `waitMs`, a candidate or a leader is asked to stop. */
const CAMPAIGN_MS = 40_000;
/** A holder reads `remainingMs` this often. */
const GLANCE_MS = 400;
/** A status page asks this often. */
const REFRESH_MS = 700;
const MAX_VALIDITY_MS = 30_000;
/** The rest is the allowance for clock drift. */
const RELIABLE_SHARE_OF_TTL = 0.98;
const JOB_ERROR = new Error("the job failed");

export interface Surroundings {
  readonly world: World;
  readonly faults: Faults;
  readonly audit: Audit;
  readonly write: Resource;
}

type StepOf<Name extends Step["call"]> = Step & { readonly call: Name };
type AnyLease = Lease | MultiLease | ReadLease;

export class RunningCall {
  readonly record: CallRecord;
  readonly #around: Surroundings;
  readonly #world: World;
  readonly #host: Host;
  /** For the "abort" of a {@link LeaseCall}. */
  readonly #caller = new AbortController();
  /** The call only ends once these have, so one that hangs is noticed. */
  #leaseCalls: Promise<void> | undefined;
  #hasReleased = false;

  constructor(around: Surroundings, host: Host, step: Step, { isProbe = false } = {}) {
    this.#around = around;
    this.#world = around.world;
    this.#host = host;
    this.record = { step, host, atMs: around.world.nowMs, isProbe };
    around.world.history.calls.push(this.record);
    void this.#run();
  }

  async #run(): Promise<void> {
    const { record } = this;
    const { host: _host, afterMs: _afterMs, faults: _faults, call, ...options } = record.step;
    const text = `${call} ${JSON.stringify(options).replaceAll('"', "")}`;
    if (!record.isProbe) this.#log(text);
    this.#around.faults.reach("call", record.step, this.#host);
    await this.#sleep(0);

    try {
      await this.#call(record.step).finally(() => this.#leaseCalls);
      record.outcome = "ok";
    } catch (error) {
      if (error instanceof QuorumLockError) record.outcome = error.code;
      else if (error === JOB_ERROR) record.outcome = "JOB_ERROR";
      else this.#world.history.surprises.push(`${call} threw ${(record.outcome = String(error))}`);
      this.#log(`${record.isProbe ? text : call} rejects with ${record.outcome}`);
    }
    record.endedAtMs = this.#world.nowMs;
    this.#around.audit.lookForUnwantedLocks(record.endedAtMs);
  }

  #call(step: Step): Promise<unknown> {
    const { locker } = this.#host;
    const { admin } = locker;
    switch (step.call) {
      case "acquire":
        return this.#acquire(step);
      case "withLock":
        return this.#withLock(step);
      case "withPermit":
        return this.#scoped(step, (options, job) =>
          locker.semaphore("pool", { permits: PERMITS }).withPermit(options, job),
        );
      case "withRead":
        return this.#scoped(step, (options, job) => locker.readWriteLock("catalog").withRead(options, job));
      case "withWrite":
        return this.#scoped(step, (options, job) => locker.readWriteLock("catalog").withWrite(options, job));
      case "runAsLeader":
        return locker.runAsLeader(
          "a",
          { ttlMs: step.ttlMs, signal: this.#abortsAfter(step.waitMs ?? CAMPAIGN_MS) },
          async (lease) => {
            await this.#job(lease, step.workMs);
            await lease.release();
          },
        );
      case "raiseToken":
        return this.#raiseToken(step);
      case "isLocked":
      case "getHolder":
        return this.#keepAsking(step);
      case "forceRelease":
      case "inspect":
        return admin[step.call](step.key);
      case "quarantine":
        return admin.quarantine(`b${step.server + 1}`);
      case "list":
        return drain(admin.list());
      case "bootstrap":
        return admin.bootstrap();
      case "changeServers": {
        // Once the old memberships are lost, only the operator knows that no old server is left out.
        const othersAreStopped = this.#world.history.faults.some(({ fault }) => fault === "data loss");
        return admin.changeServers({ othersAreStopped, force: othersAreStopped });
      }
    }
  }

  async #acquire({
    keys,
    ttlMs,
    waitMs,
    workMs = 0,
    extendToMs,
    ending,
    meanwhile,
  }: StepOf<"acquire">): Promise<void> {
    const { locker } = this.#host;
    // The overloads for one key and for several differ only in their types.
    const key = (keys.length === 1 ? keys[0] : keys) as string;
    // A step with a TTL relies on its expiry.
    const keepAlive = ttlMs === undefined ? undefined : false;
    const lease = await (waitMs === 0
      ? locker.tryAcquire(key, { ttlMs, keepAlive })
      : locker.acquire(key, { ttlMs, keepAlive, waitMs, signal: meanwhile && this.#caller.signal }));
    if (lease === undefined) return this.#log("finds the lock held");

    const holds = this.#hold(lease);
    await this.#work(holds, workMs, async () => {
      if (extendToMs !== undefined) await this.#extend(lease, holds, extendToMs);
    });

    // A lease without a TTL would be renewed forever.
    if (ending === "abandon" && ttlMs !== undefined) return;
    if (ending === "detach" && ttlMs !== undefined && keys.length === 1) {
      const text = await lease.detach({ mayEndEarly: true }).catch(() => undefined);
      if (text !== undefined) {
        // As `await using` would. It must do nothing.
        await lease.release();
        return this.#releaseDetached(text, holds[0] as Hold, { ttlMs, workMs });
      }
    }
    this.#letGo(holds);
    const outcome = await lease.release();
    if (!this.record.isProbe) this.#log(`releases: ${outcome}`);
  }

  async #releaseDetached(
    text: string,
    hold: Hold,
    { ttlMs, workMs }: Record<"ttlMs" | "workMs", number>,
  ): Promise<void> {
    const world = this.#world;
    this.#log("detaches");
    // Nobody restores it, so its TTL is only a promise if no data is lost.
    const mayLoseData = JSON.stringify(world.history.scenario).includes("data loss");
    if (ttlMs > MAX_VALIDITY_MS && !mayLoseData)
      hold.untilMs = Math.max(hold.untilMs, this.record.atMs + RELIABLE_SHARE_OF_TTL * ttlMs);

    const other = world.host("queue");
    this.record.continuesOn = other;
    await world.sleep(other, workMs);
    this.#letGo([hold]);
    world.log(other.name, `releases the detached lock: ${await other.locker.releaseDetached(text)}`);
    // A queue may deliver its message twice. If the first release comes within a few round trips of `detach`,
    // a request of the old holder may still be in flight outside its quorum, and put the lock back there.
    await world.sleep(other, Math.max(workMs, 500));
    await other.locker.releaseDetached(text);
  }

  #withLock(step: StepOf<"withLock">): Promise<unknown> {
    const { locker } = this.#host;
    const { keys, twist, workMs = 0 } = step;
    const key = (keys.length === 1 ? keys[0] : keys) as string;
    const more = {
      reentrant: twist === "reenters" && keys.length === 1,
      minHoldMs: minHoldMsOf(step),
      callbackTimeoutMs: twist === "times out" ? Math.ceil(workMs / 2) + 1 : undefined,
      signal: twist === "aborts the wait" ? this.#abortsAfter(workMs) : step.meanwhile && this.#caller.signal,
    };

    return this.#scoped(step, ({ ttlMs, waitMs }, work) => {
      const job = async (lease: Lease): Promise<void> => {
        if (more.reentrant) await locker.withLock(key, { reentrant: true }, () => undefined);
        await work(lease);
        if (twist === "throws") throw JOB_ERROR;
      };
      return waitMs === 0
        ? locker.tryWithLock(key, { ttlMs, ...more }, job)
        : locker.withLock(
            key,
            { ttlMs, waitMs: waitMs ?? (twist === "holds" ? 40_000 : undefined), ...more },
            job,
          );
    });
  }

  /** Makes a call that runs a job under a lock. It may only resolve if the lease has outlasted the job. */
  async #scoped(
    { ttlMs, waitMs, workMs }: StepOf<"withLock" | "withPermit" | "withRead" | "withWrite" | "runAsLeader">,
    call: (
      options: { readonly ttlMs: number | undefined; readonly waitMs: number | undefined },
      job: (lease: AnyLease) => Promise<void>,
    ) => Promise<unknown>,
  ): Promise<void> {
    let holds: readonly Hold[] = [];
    await call({ ttlMs, waitMs }, async (lease) => void (holds = await this.#job(lease, workMs)));
    for (const hold of holds.filter(({ wasLost }) => wasLost))
      this.#world.history.silentLosses.push(`the call resolved, although ${holdText(hold)} was lost`);
  }

  async #raiseToken({ key, aheadMs }: StepOf<"raiseToken">): Promise<void> {
    const token = (START_MS + BEGIN_MS + aheadMs) * 1000;
    await this.#host.locker.admin.raiseToken(key, token);
    this.#world.history.raises.push({ key, token, atMs: this.#world.nowMs });
  }

  async #keepAsking({ call, key, workMs }: StepOf<"isLocked" | "getHolder">): Promise<void> {
    const [world, host] = [this.#world, this.#host];
    let previous: string | undefined;
    do {
      const fromMs = world.nowMs;
      const answer = await host.locker[call](key).catch(codeOf);
      const outcome = typeof answer === "string" ? answer : answer ? "locked" : "free";
      const token = typeof answer === "object" ? answer.token : undefined;
      world.history.answers.push({ call, host, key, fromMs, untilMs: world.nowMs, outcome, token });
      if (outcome !== previous) this.#log(`${call}(${key}): ${outcome}`);
      previous = outcome;
      await this.#sleep(REFRESH_MS);
    } while (world.nowMs < this.record.atMs + workMs);
  }

  async #job(lease: AnyLease, workMs = 0): Promise<readonly Hold[]> {
    const holds = this.#hold(lease);
    await this.#work(holds, workMs);
    this.#glance(lease, holds);
    this.#letGo(holds);
    return holds;
  }

  /** A careless holder, which writes at the start and at the end whether or not it still has the lock. */
  async #work(holds: readonly Hold[], workMs: number, halfway?: () => Promise<void>): Promise<void> {
    const { faults, write } = this.#around;
    const writeAll = (): void =>
      holds.forEach(({ key, token }) => token !== undefined && write({ key, token }));

    writeAll();
    faults.reach("grant", this.record.step, this.#host);
    await this.#sleep(workMs / 2);
    faults.reach("halfway", this.record.step, this.#host);
    await this.#sleep(0);
    await halfway?.();
    await this.#sleep(workMs / 2);
    faults.reach("end", this.record.step, this.#host);
    await this.#sleep(0);
    writeAll();
  }

  /** Records a new lease, and keeps an eye on it until it ends. */
  #hold(lease: AnyLease): readonly Hold[] {
    const { nowMs, history } = this.#world;
    const holds = partsOf(lease).map((part) => ({
      ...part,
      call: this.record,
      fromMs: nowMs,
      untilMs: nowMs,
    }));
    history.holds.push(...holds);
    const wasAwake = this.#host.process.disturbedUntilMs() < nowMs;
    if (!this.#glance(lease, holds) && wasAwake)
      history.silentLosses.push(`${holdText(holds[0] as Hold)} had ended before it was handed out`);
    for (const hold of holds) {
      if (!this.record.isProbe)
        this.#log(`holds ${hold.key}${hold.token === undefined ? "" : ` with token ${hold.token}`}`);
      void this.#around.audit.watch(hold);
    }

    const keepGlancing = async (): Promise<void> => {
      do await this.#sleep(GLANCE_MS);
      while (this.#glance(lease, holds));
    };
    void keepGlancing();

    const { step } = this.record;
    if ("meanwhile" in step && "extend" in lease)
      this.#leaseCalls = this.#overlap(lease, holds, step.meanwhile);
    return holds;
  }

  async #overlap(
    lease: Lease | MultiLease,
    holds: readonly Hold[],
    calls: readonly LeaseCall[] = [],
  ): Promise<void> {
    const running: Promise<void>[] = [];
    for (const each of calls) {
      await this.#sleep(each.afterMs ?? 0);
      if (each.fault !== undefined) this.#around.faults.strike(each.fault, this.#host);
      await this.#sleep(0);
      running.push(this.#callOn(lease, holds, each));
    }
    await Promise.all(running);
  }

  async #callOn(
    lease: Lease | MultiLease,
    holds: readonly Hold[],
    { call, ttlMs }: LeaseCall,
  ): Promise<void> {
    this.#log(call === "extend" ? `extends to ${ttlMs ?? "its TTL"}` : `${call}s`);
    switch (call) {
      case "abort":
        return this.#caller.abort(JOB_ERROR);
      case "extend":
        return this.#extend(lease, holds, ttlMs);
      case "release": {
        this.#letGo(holds);
        const released = lease.release();
        this.#hasReleased = true;
        this.#expectEndIfReleased(lease, holds);
        await released;
      }
    }
  }

  /**
   * The servers are audited at once, because the next extension could cover up a promise that they don't
   * keep.
   */
  async #extend(lease: Lease | MultiLease, holds: readonly Hold[], ttlMs: number | undefined): Promise<void> {
    const calledAtMs = this.#world.nowMs;
    const outcome = await lease.extend({ ttlMs }).catch(codeOf);
    this.#log(`has extended to ${ttlMs ?? "its TTL"}: ${outcome}`);
    this.#expectEndIfReleased(lease, holds);
    if (!this.#glance(lease, holds) || typeof outcome === "string") return;

    // A holder may also go by the result, or by the TTL that it has asked for.
    const byResultMs = this.#world.nowMs + this.#inTrueTime(outcome);
    const byTtlMs = calledAtMs + RELIABLE_SHARE_OF_TTL * (ttlMs ?? 0);
    for (const hold of holds) hold.untilMs = Math.max(hold.untilMs, byResultMs, byTtlMs);
    await Promise.all(holds.map((hold) => this.#around.audit.check(hold)));
  }

  #expectEndIfReleased(lease: AnyLease, [first]: readonly Hold[]): void {
    if (this.#hasReleased && lease.remainingMs > 0)
      this.#world.history.unprotected.push(`${holdText(first as Hold)} is valid after its release`);
  }

  #inTrueTime(ownMs: number): number {
    const [{ nowMs }, { process }] = [this.#world, this.#host];
    return ownMs / (process.probe(nowMs + 1) - process.probe(nowMs));
  }

  /** Notes what the lease promises now. Returns false once it has ended. */
  #glance(lease: AnyLease, holds: readonly Hold[]): boolean {
    const { nowMs, history } = this.#world;
    const { process } = this.#host;
    const [first] = holds as readonly [Hold];
    if (first.releasedAtMs !== undefined || this.record.continuesOn !== undefined || first.wasLost === true)
      return false;

    // Reading `remainingMs` makes the lease notice its own expiry, so the signal is read first.
    const wasTold = lease.signal.aborted;
    const leftMs = this.#inTrueTime(lease.remainingMs);
    for (const hold of holds) hold.untilMs = Math.max(hold.untilMs, leftMs > 0 ? nowMs + leftMs : 0);
    if (leftMs > 0) return true;

    for (const hold of holds) hold.wasLost = true;
    this.#log(`loses ${holds.map(({ key }) => key).join(", ")}`);
    const wasAwake = process.disturbedUntilMs() < nowMs - GLANCE_MS;
    if (!(wasAwake ? wasTold : lease.signal.aborted))
      history.silentLosses.push(`the signal of ${holdText(first)} didn't abort`);
    return false;
  }

  #letGo(holds: readonly Hold[]): void {
    const { nowMs } = this.#world;
    for (const hold of holds)
      Object.assign(hold, { releasedAtMs: nowMs, untilMs: Math.min(hold.untilMs, nowMs) });
  }

  #abortsAfter(ms: number): AbortSignal {
    const controller = new AbortController();
    void this.#sleep(ms).then(() => controller.abort());
    return controller.signal;
  }

  #sleep(ms: number): Promise<void> {
    return this.#world.sleep(this.#host, ms);
  }

  #log(what: string): void {
    this.#world.log(this.#host.name, what);
  }
}

function partsOf(lease: AnyLease): readonly Pick<Hold, "key" | "token" | "ownerHash">[] {
  if ("keys" in lease)
    return lease.toJSON().leases.map(({ key, token, ownerHash }) => ({ key, token, ownerHash }));
  if ("extend" in lease) return [{ key: lease.key, token: lease.token, ownerHash: lease.toJSON().ownerHash }];
  return [
    { key: lease.key, token: "token" in lease ? Number(lease.token) : undefined, ownerHash: undefined },
  ];
}

function codeOf(error: unknown): string {
  if (error instanceof QuorumLockError) return error.code;
  throw error;
}

async function drain(items: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of items);
}
