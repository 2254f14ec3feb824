/**
 * `quorum-lock init`: stamps new servers without a quarantine, or with `--force`, without the missing ones.
 */
import type { BootstrapReport } from "../../../core/admin/bootstrap.js";
import type { Arguments } from "../arguments.js";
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

export async function init(args: Arguments): Promise<number> {
  const force = args.has("force");
  // After --force, the missing backends and the quarantine would read as a failure.
  const withBackends = force ? withLocker : withOperatorLocker;
  return withBackends(await readCommonOptions(args), async (locker, resolved) => {
    const { deployment } = resolved;
    if (force) await confirm("init", args, `${wrapped(RISK_OF_FORCING)}\nContinue without them?`);
    const report = await locker.admin.bootstrap({ force });
    print(
      wrapped(reportText(report, deployment.restartGuard === "off" ? "at once" : "after its quarantine")),
    );
    if (report.outcome !== "in-use") for (const line of stampedAddressLines(resolved)) print(wrapped(line));
    return EXIT.ok.code;
  });
}

function reportText({ outcome, initialized }: BootstrapReport, when: string): string {
  const names = initialized.join(", ");
  if (outcome === "initialized") return `in service: ${names}`;
  if (initialized.length > 0) return `stamped: ${names}; each may have lost locks, so it votes ${when}`;
  return "nothing was changed: these backends are in use already, and init never shortens a quarantine";
}
