/**
 * `quorum-lock init`: skips the startup wait of new servers. With `--force`, recovers without the missing
 * members.
 */
import { rejectMisconfiguration, survey, type BootstrapReport } from "../../../core/admin/bootstrap.js";
import type { Locker } from "../../../core/api/locker.js";
import { QuorumLocker } from "../../../core/api/quorum-locker.js";
import { startupText } from "../../../core/errors/messages.js";
import type { RestartGuard } from "../../../core/store/backend.js";
import type { Arguments } from "../arguments.js";
import { readCommonOptions } from "../common-options.js";
import { confirm } from "../confirm.js";
import { EXIT } from "../exit-codes.js";
import { withOperatorLocker } from "../open-locker.js";
import { wrapped } from "../output/layout.js";
import { print } from "../output/terminal.js";

const IN_USE =
  "nothing was changed: these backends show signs of earlier use, and init only skips the wait of new ones";
const NOTHING_TO_RECOVER = "nothing was changed: a quorum still stores the membership";
const RISK_OF_SKIPPING =
  "Skip the wait only if the servers are new. If they have restarted, a client may still hold a lock, and a second client could get it.";
const RISK_OF_FORCING =
  "Members that are not listed, or not responding, may still grant locks. Continue only if no running client can reach " +
  "any of them, or two processes could hold the same lock. Clients that still list them may stop locking.";
const NO_QUARANTINE =
  'With restartGuard "off", the others vote at once, so a lock that is still held can get two holders.';

export async function init(args: Arguments): Promise<number> {
  return withOperatorLocker(await readCommonOptions(args), (locker) =>
    args.has("force") ? recover(args, locker) : initialize(args, locker),
  );
}

async function initialize(args: Arguments, locker: Locker): Promise<number> {
  const core = QuorumLocker.coreOf(locker);
  const { state, answers } = await survey(core);
  if (state === "in-use") {
    print(wrapped(IN_USE));
    rejectMisconfiguration(core, answers);
    const replies = answers.filter(({ kind }) => kind === "reply").length;
    return replies < core.membership.quorum ? EXIT.unavailable.code : EXIT.ok.code;
  }

  // A waiting client suggests a running application, and so a restart. Empty records may also come from
  // another init, but under "strict" they are all that a waiting client leaves.
  const { restartGuard } = core.resolved.deployment;
  const hasWaitingClient = restartGuard === "strict" || !core.membership.view.areAllEmpty;
  const wait = core.membership.startupWait();
  if (state === "new" && hasWaitingClient && wait !== undefined) {
    const warning = `If in doubt, ${startupText(wait)}. ${RISK_OF_SKIPPING}`;
    await confirm("init", args, `${wrapped(warning)}\nSkip the wait?`);
  }
  print(wrapped(reportText(await locker.admin.bootstrap(), restartGuard)));
  return EXIT.ok.code;
}

async function recover(args: Arguments, locker: Locker): Promise<number> {
  const { restartGuard } = QuorumLocker.coreOf(locker).resolved.deployment;
  const risk = restartGuard === "off" ? `${RISK_OF_FORCING} ${NO_QUARANTINE}` : RISK_OF_FORCING;
  await confirm("init", args, `${wrapped(risk)}\nContinue without them?`);
  const report = await locker.admin.bootstrap({ force: true });
  print(wrapped(report.outcome === "in-use" ? NOTHING_TO_RECOVER : reportText(report, restartGuard)));
  return EXIT.ok.code;
}

function reportText({ outcome, initialized }: BootstrapReport, restartGuard: RestartGuard): string {
  switch (outcome) {
    case "initialized":
      return `in service: ${initialized.join(", ")}`;
    case "in-use":
      return IN_USE;
    case "recovered":
      return `membership installed on: ${initialized.join(", ")}; each votes ${restartGuard === "off" ? "at once" : "once its quarantine is over"}`;
  }
}
