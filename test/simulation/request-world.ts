/**
 * Run requests in the world of `schedule-world.ts`. In each incident an operator asks for one run of the job without
 * retries, while hosts freeze or crash, servers lose data, or the membership changes.
 */
import { RunRequestError } from "../../src/index.js";
import { type RequestRunOptions, type RunReport } from "../../src/admin/index.js";
import { PERIOD_MS, Simulation, type Host } from "./schedule-world.js";
import { attemptsOf, type Attempt } from "./scheduled-runs.js";

export const JOB = "payment";

export interface Request {
  readonly sentMs: number;
  readonly deadlineMs: number;
  /** What the operator was told. Undefined if the command was killed. */
  answer: RunReport | Error | undefined;
  cancel(): void;
  kill(): void;
}

export interface RequestIncident {
  readonly name: string;
  readonly request: Request;
  readonly expected: Expected;
  /** The runs since the request that were not the first of a scheduled time. */
  readonly started: readonly Attempt[];
}

type Expected = "runs promptly" | "runs" | "may run" | "does not run";
type Ask = (options?: RequestRunOptions) => Request;
type Incident = (world: Simulation, ask: Ask) => Promise<Expected>;

/** Long enough for a request to come back after a data loss, a quarantine and a restart. */
const LONG = { waitMs: 90_000 } as const;

/** Each starts shortly after a scheduled run has ended. */
const INCIDENTS: Readonly<Record<string, Incident>> = {
  async nothing(_, ask) {
    ask();
    return "runs promptly";
  },

  async "the job is paused"(world, ask) {
    await world.operate((locker) => locker.admin.pauseJob(JOB, { forMs: 60_000 }));
    ask();
    return "runs promptly";
  },

  async "a minority of the servers is down"(world, ask) {
    const down = world.shuffled(world.members).slice(0, (world.members.length - 1) >> 1);
    world.setReachable(down, false);
    ask();
    await world.time.advance(30_000);
    world.setReachable(down, true);
    return "runs promptly";
  },

  async "a scheduled run gets the lock first"(world, ask) {
    await world.advanceTo(world.nextDueMs() - world.between(100, 3_000));
    world.jobMs = 12_000;
    ask();
    await world.time.advance(30_000);
    world.jobMs = undefined;
    return "runs";
  },

  async "servers lose their data at any moment"(world, ask) {
    ask(LONG);
    await world.time.advance(world.between(0, 12_000));
    await world.loseData(world.someMembers());
    return "may run";
  },

  async "servers go back to a snapshot that has the request, and the hosts restart"(world, ask) {
    await whileHostsAreFrozen(world, async () => {
      const request = ask(LONG);
      await world.time.advance(500);
      request.kill();
      await world.takeSnapshots();
    });
    await world.time.advance(15_000);
    await world.restartHosts([0, 1, 2], () => world.loseData(world.members));
    return "runs";
  },

  async "servers lose their data after the run, and a host that has read the request wakes up"(world, ask) {
    return afterRunWithFrozenHost(world, ask, () => world.loseData(world.someMembers()));
  },

  async "the record is corrupted after the run, and a host that has read the request wakes up"(world, ask) {
    return afterRunWithFrozenHost(world, ask, () => world.corruptRecords());
  },

  async "the membership changes after the run, and a host that has read the request wakes up"(world, ask) {
    return afterRunWithFrozenHost(world, ask, () => world.changeMembership());
  },

  async "the job is forgotten after the run, and a host that has read the request wakes up"(world, ask) {
    return afterRunWithFrozenHost(world, ask, () => world.operate((locker) => locker.admin.forgetJob(JOB)));
  },

  async "the membership changes while the request waits"(world, ask) {
    ask(LONG);
    await world.time.advance(world.between(0, 5_000));
    await world.changeMembership();
    return "may run";
  },

  async "the first holder is frozen while it takes the request"(world, ask) {
    world.onNextLock(async (host) => {
      await world.time.sleep(world.between(0, 6));
      await freeze(world, host, 25_000);
    });
    ask(LONG);
    return "may run";
  },

  async "the first holder is suspended while the servers confirm that it has taken the request"(world, ask) {
    world.onNextLock(async ({ process }) => {
      await world.time.sleep(world.between(2, 6));
      process.suspend(25_000);
    });
    ask(LONG);
    return "may run";
  },

  async "a distant host reads the request, and gets the lock after another has run it"(world, ask) {
    const delayFirstHost = (ms: number): void => {
      for (const link of world.hosts[0]?.links ?? []) link.setDelay({ toMs: [ms, ms + 2], backMs: [0, 0] });
    };
    // All hosts find the request while its lock is busy, and keep trying.
    const { locker, process } = world.startOperator();
    const busy = await world.time.until(locker.acquire(JOB, { keepAlive: true }), { limitMs: PERIOD_MS });
    delayFirstHost(300);
    world.jobMs = 0;
    ask();
    await world.time.advance(world.between(15_000, 20_000));
    await world.time.until(busy.release(), { limitMs: PERIOD_MS });
    await world.time.advance(10_000);
    world.jobMs = undefined;
    delayFirstHost(1);
    process.crash();
    return "runs";
  },

  async "the first holder reaches only one server while it takes the request"(world, ask) {
    const [reached = 0, ...others] = world.shuffled(world.members);
    world.onNextLock(async (host) => {
      await world.time.sleep(world.between(0, 6));
      for (const each of world.hosts)
        for (const i of each === host ? others : [reached]) each.links[i]?.kill();
    });
    ask(LONG);
    await world.time.advance(50_000);
    world.setReachable(world.members, true);
    return "may run";
  },

  async "the first holder withdraws on one server, and the others wake up after the operator has seen that"(
    world,
    ask,
  ) {
    // Of equally fast servers, the operator hears the first one first.
    const [reached = 0, ...others] = world.members.toSorted((a, b) => a - b);
    world.onNextLock(async (host) => {
      const rest = world.hosts.filter((each) => each !== host);
      for (const { process } of rest) process.suspend(15_000);
      for (const { links } of rest) links[reached]?.kill();

      // After its read and the confirmation of that read, and before its claim.
      for (const link of host.links) link.setDelay({ toMs: [3, 3], backMs: [0, 0] });
      await world.time.sleep(7.5);
      for (const i of others) host.links[i]?.kill();
      for (const link of host.links) link.setDelay({ toMs: [1, 3], backMs: [0, 0] });
    });
    ask(LONG);
    await world.time.advance(50_000);
    world.setReachable(world.members, true);
    return "may run";
  },

  async "the first holder crashes while it takes the request"(world, ask) {
    let crashed: number[] = [];
    world.onNextLock(async (host) => {
      await world.time.sleep(world.between(0, 10));
      crashed = [world.hosts.indexOf(host)];
      world.crash(host);
    });
    ask();
    await world.time.advance(15_000);
    await world.restartHosts(crashed);
    return "may run";
  },

  async "the operator cancels while a host takes the request"(world, ask) {
    world.onNextLock(async (host) => {
      await world.time.sleep(world.between(0, 6));
      void freeze(world, host, 1_000);
      request.cancel();
    });
    const request = ask();
    return "may run";
  },

  async "the operator cancels, and hosts start afterwards"(world, ask) {
    const meanwhile = async (): Promise<void> => {
      const request = ask(LONG);
      await world.time.advance(2_000);
      request.cancel();
    };
    await world.restartHosts([0, 1, 2], meanwhile, 5_000);
    return "does not run";
  },

  async "the command is killed, and hosts start after the deadline"(world, ask) {
    const meanwhile = async (): Promise<void> => {
      const request = ask();
      await world.time.advance(2_000);
      request.kill();
    };
    await world.restartHosts([0, 1, 2], meanwhile, world.between(30_000, 50_000));
    return "does not run";
  },

  async "the run to repeat succeeds by other means while the request waits"(world, ask) {
    const job = world.hosts[0]?.jobs.get(JOB);
    const scheduledAt = new Date(world.nextDueMs());
    world.fails = true;
    await world.advanceTo(scheduledAt.getTime() + 10_000);
    world.fails = false;

    ask({ scheduledAt });
    await world.time.advance(1);
    // The repair itself is not a requested run.
    const before = world.entries.length;
    await world.time.until(job?.trigger(scheduledAt) ?? Promise.resolve(), { limitMs: PERIOD_MS });
    const repair = world.entries.findLastIndex(
      ({ does, job: name }, i) => i >= before && name === JOB && does === "start",
    );
    const isFirst = !world.entries
      .slice(before, repair)
      .some(({ does, job: name }) => name === JOB && does === "start");
    world.entries.splice(repair, 1);
    world.fails = undefined;
    return isFirst ? "does not run" : "may run";
  },
};

export const INCIDENT_NAMES: readonly string[] = Object.keys(INCIDENTS);

/** Its requests hang, so that the others act before they arrive. */
async function freeze(world: Simulation, host: Host, forMs: number): Promise<void> {
  for (const link of host.links) link.hang();
  host.process.suspend(forMs);
  await world.time.sleep(forMs);
  for (const link of host.links) link.resume();
}

async function whileHostsAreFrozen(world: Simulation, act: () => Promise<void>): Promise<void> {
  for (const { process } of world.hosts) process.suspend(1_000);
  await act();
}

/** One host reads the request and freezes. Another one runs it. Then `disturb` happens, and those that knew restart. */
async function afterRunWithFrozenHost(
  world: Simulation,
  ask: Ask,
  disturb: () => Promise<void>,
): Promise<Expected> {
  let frozen: Host | undefined;
  world.onNextLock(async (host) => {
    frozen = host;
    host.process.suspend(45_000);
  });
  ask(LONG);
  await world.time.advance(30_000);
  await world.restartHosts(
    [0, 1, 2].filter((i) => world.hosts[i] !== frozen),
    disturb,
  );
  return "runs";
}

export async function runRequestWorld(
  seed: number,
): Promise<{ readonly world: Simulation; readonly incidents: readonly RequestIncident[] }> {
  const world = new Simulation(seed);
  await world.start();

  const incidents: RequestIncident[] = [];
  for (const [name, incident] of world.shuffled(Object.entries(INCIDENTS))) {
    await world.advanceTo(world.nextDueMs() + world.between(8_000, 18_000));
    await world.takeSnapshots();

    let request: Request | undefined;
    const expected = await incident(world, (options) => (request = send(world, options)));
    if (request === undefined) throw new Error(`${name}: no request was sent`);
    await world.advanceTo(request.deadlineMs + 15_000);
    world.onNextLock(undefined);
    request.kill();
    incidents.push({ name, request, expected, started: requestedRunsSince(world, request.sentMs) });
  }
  return { world, incidents };
}

function send(world: Simulation, options: RequestRunOptions = {}): Request {
  // Laptops have wrong clocks, too.
  const { locker, process } = world.startOperator(world.shuffled([-300_000, -900, 0, 900, 300_000])[0]);
  const cancelling = new AbortController();
  const request: Request = {
    sentMs: world.nowMs(),
    deadlineMs: world.nowMs() + (options.waitMs ?? 30_000),
    answer: undefined,
    cancel: () => cancelling.abort(),
    kill: () => process.crash(),
  };
  locker.admin.requestRun(JOB, { scheduledAt: "now", ...options, signal: cancelling.signal }).then(
    (run) => (request.answer = run),
    (error: Error) => (request.answer = error),
  );
  return request;
}

function requestedRunsSince(world: Simulation, sinceMs: number): readonly Attempt[] {
  const attempts = attemptsOf(world.entries, JOB);
  const isScheduled = (attempt: Attempt): boolean =>
    attempt.scheduledMs % PERIOD_MS === 0 &&
    attempts.find(({ scheduledMs }) => scheduledMs === attempt.scheduledMs) === attempt;
  return attempts.filter((attempt) => attempt.startMs >= sinceMs && !isScheduled(attempt));
}

/** True if the operator was told that the request has started no run. */
export function deniesRun(answer: Request["answer"]): boolean {
  return answer instanceof Error && !(answer instanceof RunRequestError && answer.reason === "unknown");
}
