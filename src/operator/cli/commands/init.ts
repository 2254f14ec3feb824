/**
 * `quorum-lock init`: stamps new servers without a quarantine, or with `--force`, without the missing ones.
 */
import type { BootstrapReport } from "../../../core/admin/bootstrap.js";
import { ONLY_IF_NEW } from "../../../core/errors/remedies.js";
import { usage, type Arguments } from "../arguments.js";
import { readCommonOptions } from "../common-options.js";
import { confirm } from "../confirm.js";
import { EXIT } from "../exit-codes.js";
import { withLocker, withOperatorLocker } from "../open-locker.js";
import { wrapped } from "../output/layout.js";
import { stampedAddressLines } from "../output/stamped-addresses.js";
import { print } from "../output/terminal.js";

const RISK_OF_FORCING =
  "Backends that don't respond can't refuse a wrong list. Continue only if this is your clients' list and " +
  "these are their settings, or two processes could hold the same lock. If a missing backend is durable " +
  "and comes back empty, run quorum-lock check at once. Until then, a restart of the others makes all " +
  "servers look new, and they would skip their quarantine.";

const RISK_OF_ASSUMING =
  "This states that the servers have lost no minimum hold. If they have, a job can run twice. Continue " +
  `${ONLY_IF_NEW}.`;

const TOO_LATE =
  "nothing was changed: these backends are in use already, and init never shortens a quarantine. If a job " +
  `with a minimum hold is refused, you can add --assume-new, but ${ONLY_IF_NEW}`;

export async function init(args: Arguments): Promise<number> {
  const [force, assumeNew] = [args.has("force"), args.has("assume-new")];
  if (force && assumeNew)
    throw usage("init", "--assume-new needs a reply from every backend, so it can't be used with --force");

  // After --force, the missing backends and the quarantine would read as a failure.
  const withBackends = force ? withLocker : withOperatorLocker;
  return withBackends(await readCommonOptions(args), async (locker, resolved) => {
    const { deployment } = resolved;
    if (force) await confirm("init", args, `${wrapped(RISK_OF_FORCING)}\nContinue without them?`);
    if (assumeNew) await confirm("init", args, `${wrapped(RISK_OF_ASSUMING)}\nAre these servers new?`);

    const report = await locker.admin.bootstrap({ force, assumeNew });
    print(
      wrapped(reportText(report, deployment.restartGuard === "off" ? "at once" : "after its quarantine")),
    );
    const isFirstUse = report.outcome === "initialized" || report.outcome === "recovered";
    if (isFirstUse) for (const line of stampedAddressLines(resolved)) print(wrapped(line));
    return EXIT.ok.code;
  });
}

function reportText({ outcome, initialized }: BootstrapReport, when: string): string {
  const names = initialized.join(", ");
  if (outcome === "initialized") return `in service: ${names}`;
  if (outcome === "assumed-new")
    return "jobs with a minimum hold can run as soon as any quarantine has ended";
  if (initialized.length > 0) return `stamped: ${names}; each may have lost locks, so it votes ${when}`;
  return TOO_LATE;
}
