/** Bugs in `quorum-lock run`. `nightly/run-rules.test.ts` expects the properties to find each of them. */
import type { Edit } from "./edit.js";

const RUN = "src/operator/cli/commands/run";
const SUPERVISE = "src/operator/cli/run/supervise";
const WATCHDOG = "src/operator/cli/run/watchdog-process";

export const RUN_BUGS: Readonly<Record<string, Edit>> = {
  "only the first of several keys sets the deadline": {
    file: SUPERVISE,
    find: "before(now, -lease.remainingMs)",
    put: "before(now, -lease.leases[0].remainingMs)",
  },
  "after a renewal, SIGKILL is due only when the lease has expired": {
    file: SUPERVISE,
    find: "this.#deadline = endingInstants(validUntil(lease), times); this.#updateWatchdog();",
    put: "this.#deadline = endingInstants(validUntil(lease), { ...times, marginMs: -200 }); this.#updateWatchdog();",
  },
  "quorum-lock grants a whole grace period, however late it is": {
    file: SUPERVISE,
    find: "earlier(instantIn(this.#parts.times.graceMs), this.#deadline.killAt)",
    put: "instantIn(this.#parts.times.graceMs)",
  },
  "quorum-lock leaves SIGKILL to its watchdog": {
    file: SUPERVISE,
    find: 'signalAll(this.#group, "SIGKILL");',
    put: "",
  },
  "the lock is released while a child is alive": {
    file: SUPERVISE,
    find: "return this.#exitCode === undefined || livingGroups(this.#group).length > 0;",
    put: "return this.#exitCode === undefined;",
  },
  "the wait after SIGKILL counts from when it was due": {
    file: SUPERVISE,
    find: "performance.now() + GIVE_UP_AFTER_MS",
    put: "performance.now() + msUntil(killAt) + GIVE_UP_AFTER_MS",
  },
  "the lock is released although a process has survived SIGKILL": {
    file: RUN,
    find: "for (const lease of leases) lease.abandon();",
    put: "",
  },
  "a command that was terminated reports its own exit code": {
    file: RUN,
    find: 'if (cause === "lock") return EXIT.lost.code;',
    put: "",
  },
  "a run whose leftover processes were terminated reports a success": {
    file: RUN,
    find: "if (hasKilledLeftovers(outcome)) return EXIT.leftovers.code;",
    put: "",
  },
  "a successful command's leftover processes get no more time than a failed one's": {
    file: SUPERVISE,
    find: "instantIn(LINGER_AFTER_SUCCESS_MS)",
    put: "instantIn(LINGER_MS)",
  },
  "a signal is forwarded to leftover processes, which then seem to have finished": {
    file: SUPERVISE,
    find: "ENDING_SIGNALS.includes(signal) && this.#isWaitingAfterSuccess()",
    put: "false",
  },
  "SIGTERM is forwarded to the whole group": {
    file: SUPERVISE,
    find: "if (!LEADER_SIGNALS.includes(signal))",
    put: 'if (signal === "SIGTERM" || !LEADER_SIGNALS.includes(signal))',
  },
  "the watchdog only acts once quorum-lock is dead": {
    file: WATCHDOG,
    find: "isAlone || msUntil(orders.terminateAt) <= -lagMs(orders)",
    put: "isAlone",
  },
  "the watchdog exits with quorum-lock": {
    file: WATCHDOG,
    find: "isAlone = true;",
    put: "process.exit(0);",
  },
  "a suspension of the host goes unnoticed": {
    file: "src/operator/cli/run/shared-clock",
    find: "instant.bootMs - clocks.bootMs() - BOOT_GRAIN_MS",
    put: "Infinity",
  },
  "a child in its own process group is not found": {
    file: "src/operator/cli/run/process-group",
    find: "state.session === group.id || state.group === group.id",
    put: "state.group === group.id",
  },
};
