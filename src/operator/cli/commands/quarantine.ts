/** `quorum-lock quarantine`: temporarily stops a backend from voting, for example after a restore. */
import { nearest } from "../../../config/nearest.js";
import { formatValue } from "../../../core/errors/errors.js";
import { marginOf, type Counts } from "../../../core/locker/query/counts.js";
import { diagnose, type CheckReport } from "../../diagnosis/diagnose.js";
import { usage, type Arguments } from "../arguments.js";
import { readCommonOptions } from "../common-options.js";
import { confirm } from "../confirm.js";
import { CommandLineError, EXIT } from "../exit-codes.js";
import { isDown } from "../../diagnosis/outage.js";
import { withLocker } from "../open-locker.js";
import { warnOfOutage } from "../quorum-warning.js";
import { wrapped } from "../output/layout.js";
import { print } from "../output/terminal.js";
import { fullName, nameWithoutKind } from "../../../core/errors/backend-name.js";
import { formatMs } from "../../../core/errors/format.js";

export async function quarantine(args: Arguments): Promise<number> {
  const config = await readCommonOptions(args);
  if (config.options.restartGuard === "off") {
    const why = "it disables quarantine; use the same options as your clients";
    throw usage("quarantine", `option --restart-guard must not be off: ${why}`);
  }

  return withLocker(config, async (locker, { backends, deployment }) => {
    const name = fullName(backends, args.words[0] ?? "");
    const names = backends.map((each) => each.name);
    if (!names.includes(name)) {
      const near = nearest(name, [...names, ...backends.map(nameWithoutKind)]);
      const hint = near === undefined ? "" : `; did you mean ${near}?`;
      const problem = `BACKEND must be the name of one of the backends: ${names.join(", ")}; got ${formatValue(name)}${hint}`;
      throw new CommandLineError(EXIT.usage, problem);
    }

    const examined = await locker.admin.checkHealth();
    const isForeign = examined.some(
      ({ backend, status }) =>
        backend === name && status.kind === "fault" && status.error.code === "BACKEND_METADATA_MISMATCH",
    );
    const foreign = isForeign
      ? `${name} has other clients' settings, which will be replaced with this command's (max validity ` +
        `${formatMs(deployment.maxValidityMs)}). Stop all clients with the old settings first. `
      : "";
    const others = countsWithout(diagnose(examined, deployment, new Map()), name);
    const keepsQuorum = marginOf(others) >= 0;
    const isSpare = !isForeign && examined.some(({ backend, isMember }) => backend === name && !isMember);
    const effect = isSpare
      ? `${name} is not a member, so this only affects clients that list it. Their locks need ${others.listMajority} of the other backends meanwhile.`
      : `Without ${name}, ${others.votes} of ${others.size} backends are voting, ${others.quorum} needed: ` +
        (keepsQuorum
          ? "locks are granted and renewed as usual."
          : "no lock can be granted during the quarantine, and held locks may be lost.");
    await confirm("quarantine", args, `${wrapped(`${foreign}${effect}`)}\nQuarantine ${name}?`);

    const { remainingMs } = await locker.admin.quarantine(name);
    const meanwhile = keepsQuorum
      ? "Existing locks can still be renewed."
      : "No lock can be granted until then.";
    const afterwards = isSpare
      ? "counts towards the majority of any list that has it."
      : `resumes voting automatically. ${meanwhile}`;
    print(wrapped(`${name} is quarantined for ${formatMs(remainingMs)}, and then ${afterwards}`));
    // The quarantine itself is no outage to warn of: the operator has asked for it.
    if (names.some((each) => isDown(locker, each))) warnOfOutage(locker);
    return EXIT.ok.code;
  });
}

/** The counts once this member has stopped voting. */
function countsWithout(report: CheckReport, name: string): Counts {
  const isVoting = report.backends.some(({ backend, state }) => backend === name && state === "voting");
  return isVoting ? { ...report, votes: report.votes - 1, ready: report.ready - 1 } : report;
}
