/**
 * `quorum-lock init`: sets up new servers without a quarantine, or with `--force`, without the missing ones.
 */
import type { BootstrapReport } from "../../../core/admin/bootstrap.js";
import { ASSUME_NEW, ONLY_IF_NEW } from "../../../core/errors/remedies.js";
import type { ResolvedOptions } from "../../../core/options/locker.js";
import { usage, type Arguments } from "../arguments.js";
import { readCommonOptions } from "../common-options.js";
import { confirm } from "../confirm.js";
import { EXIT } from "../exit-codes.js";
import { withLocker, withOperatorLocker } from "../open-locker.js";
import { wrapped } from "../output/layout.js";
import { storedAddressLines } from "../output/stored-addresses.js";
import { print } from "../output/terminal.js";

const RISK_OF_FORCING =
  "Backends that don't respond can't refuse a wrong configuration. Continue only if your clients use " +
  "exactly these backends and settings, or two processes could hold the same lock. If a missing backend is durable " +
  "and comes back empty, run quorum-lock check at once. Until then, a restart of the others makes all " +
  "servers look new, and they would skip their quarantine.";

const RISK_OF_ASSUMING =
  "This states that the servers have lost no lock and no minimum hold, and that they don't replace other " +
  "servers on which a job has run. Otherwise a job can run twice, or a lock can have two holders. Continue " +
  `${ONLY_IF_NEW}.`;

const TOO_LATE =
  "nothing was changed: these backends are in use already. init only works before the first lock request, and never shortens a quarantine";

export async function init(args: Arguments): Promise<number> {
  const [force, assumeNew] = [args.has("force"), args.has("assume-new")];
  if (force && assumeNew)
    throw usage("init", "--assume-new needs a reply from every backend, so it can't be used with --force");

  // After either flag, the missing backends or the quarantine would read as a failure.
  const withBackends = force || assumeNew ? withLocker : withOperatorLocker;
  return withBackends(await readCommonOptions(args), async (locker, resolved) => {
    if (force) await confirm("init", args, `${wrapped(RISK_OF_FORCING)}\nContinue without them?`);
    if (assumeNew) await confirm("init", args, `${wrapped(RISK_OF_ASSUMING)}\nAre these servers new?`);

    const report = await locker.admin.bootstrap({ force, assumeNew });
    for (const line of reportLines(report, resolved)) print(wrapped(line));
    const isFirstUse = report.outcome === "initialized" || report.outcome === "recovered";
    if (isFirstUse) for (const line of storedAddressLines(resolved)) print(wrapped(line));
    return EXIT.ok.code;
  });
}

function reportLines(
  { outcome, initialized }: BootstrapReport,
  { deployment, backends }: ResolvedOptions,
): readonly string[] {
  const names = initialized.join(", ");
  if (outcome === "initialized") return [`ready: ${names}`];

  const when = deployment.restartGuard === "off" ? "at once" : "after its quarantine";
  const setUpLines =
    initialized.length === 0 ? [] : [`set up: ${names}; each may have lost locks, and is ready ${when}`];
  if (outcome === "assumed-new")
    return [...setUpLines, "jobs with a minimum hold can run as soon as any quarantine has ended"];
  if (setUpLines.length > 0) return setUpLines;

  // With a durable backend, new servers never refuse such a job.
  if (backends.some(({ capabilities }) => capabilities.durable)) return [TOO_LATE];
  return [
    `${TOO_LATE}.`,
    `A job may also be refused until the servers have been up for its minimum hold. ${ASSUME_NEW}`,
  ];
}
