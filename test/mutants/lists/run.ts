/** Bugs that break a promise of `quorum-lock run`. */
import { byTest, edit, type Bug } from "../bug.js";

const SUPERVISE = "src/operator/cli/run/supervise";
const RUN = "src/operator/cli/commands/run";
const WATCHDOG_PROCESS = "src/operator/cli/run/watchdog-process";

const BY_PROMISES = byTest("test/unit/operator/cli/run/properties.slow.test.ts", "in more scenarios");

export const RUN_BUGS: readonly Bug[] = [
  {
    name: "only the first of several keys sets the deadline",
    edits: [edit(SUPERVISE, "before(now, -lease.remainingMs)", "before(now, -lease.leases[0].remainingMs)")],
    caughtBy: BY_PROMISES,
  },
  {
    name: "after a renewal, SIGKILL is due only when the lease has expired",
    edits: [
      edit(
        SUPERVISE,
        "this.#deadline = endingInstants(validUntil(lease), times); this.#updateWatchdog();",
        "this.#deadline = endingInstants(validUntil(lease), { ...times, marginMs: -200 }); this.#updateWatchdog();",
      ),
    ],
    caughtBy: BY_PROMISES,
  },
  {
    name: "quorum-lock grants a whole grace period, however late it is",
    edits: [
      edit(
        SUPERVISE,
        "earlier(instantIn(this.#parts.times.graceMs), this.#deadline.killAt)",
        "instantIn(this.#parts.times.graceMs)",
      ),
    ],
    caughtBy: BY_PROMISES,
  },
  {
    name: "quorum-lock leaves SIGKILL to its watchdog",
    edits: [edit(SUPERVISE, 'signalAll(this.#group, "SIGKILL");', "")],
    caughtBy: BY_PROMISES,
  },
  {
    name: "the lock is released while a child is alive",
    edits: [
      edit(
        SUPERVISE,
        "return this.#exitCode === undefined || livingGroups(this.#group).length > 0;",
        "return this.#exitCode === undefined;",
      ),
    ],
    caughtBy: BY_PROMISES,
  },
  {
    name: "the wait after SIGKILL counts from when it was due",
    edits: [
      edit(
        SUPERVISE,
        "performance.now() + GIVE_UP_AFTER_MS",
        "performance.now() + msUntil(killAt) + GIVE_UP_AFTER_MS",
      ),
    ],
    caughtBy: BY_PROMISES,
  },
  {
    name: "the lock is released although a process has survived SIGKILL",
    edits: [edit(RUN, "for (const lease of leases) lease.abandon();", "")],
    caughtBy: BY_PROMISES,
  },
  {
    name: "a command that was terminated reports its own exit code",
    edits: [edit(RUN, 'if (cause === "lock") return EXIT.lost.code;', "")],
    caughtBy: BY_PROMISES,
  },
  {
    name: "a run whose leftover processes were terminated reports a success",
    edits: [
      edit(
        RUN,
        'if (hasKilledLeftovers(outcome)) return wasInterrupted ? "SIGINT" : EXIT.leftovers.code;',
        "",
      ),
    ],
    caughtBy: BY_PROMISES,
  },
  {
    name: "a successful command's leftover processes get no more time than a failed one's",
    edits: [edit(SUPERVISE, "instantIn(LINGER_AFTER_SUCCESS_MS)", "instantIn(LINGER_MS)")],
    caughtBy: BY_PROMISES,
  },
  {
    name: "a signal is forwarded to leftover processes, which then seem to have finished",
    edits: [edit(SUPERVISE, "ENDING_SIGNALS.includes(signal) && this.#isWaitingAfterSuccess()", "false")],
    caughtBy: BY_PROMISES,
  },
  {
    name: "SIGTERM is forwarded to the whole group",
    edits: [
      edit(
        SUPERVISE,
        "if (!LEADER_SIGNALS.includes(signal))",
        'if (signal === "SIGTERM" || !LEADER_SIGNALS.includes(signal))',
      ),
    ],
    caughtBy: BY_PROMISES,
  },
  {
    name: "the watchdog only acts once quorum-lock is dead",
    edits: [edit(WATCHDOG_PROCESS, "isAlone || msUntil(orders.terminateAt) <= -lagMs(orders)", "isAlone")],
    caughtBy: BY_PROMISES,
  },
  {
    name: "the watchdog exits with quorum-lock",
    edits: [edit(WATCHDOG_PROCESS, "isAlone = true;", "process.exit(0);")],
    caughtBy: BY_PROMISES,
  },
  {
    name: "a suspension of the host goes unnoticed",
    edits: [
      edit(
        "src/operator/cli/run/shared-clock",
        "instant.bootMs - clocks.bootMs() - BOOT_GRAIN_MS",
        "Infinity",
      ),
    ],
    caughtBy: BY_PROMISES,
  },
  {
    name: "a child in its own process group is not found",
    edits: [
      edit(
        "src/operator/cli/run/process-group",
        "state.session === group.id || state.group === group.id",
        "state.group === group.id",
      ),
    ],
    caughtBy: BY_PROMISES,
  },
];
