/** `quorum-lock quarantine`: temporarily stops a backend from voting, for example after a restore. */
import { nearest } from "../../../config/nearest.js";
import { formatValue } from "../../../core/errors/errors.js";
import { diagnose } from "../../diagnosis/diagnose.js";
import { usage, type Arguments } from "../arguments.js";
import { readCommonOptions } from "../common-options.js";
import { confirm } from "../confirm.js";
import { CommandLineError, EXIT } from "../exit-codes.js";
import { isDown } from "../../diagnosis/outage.js";
import { withLocker } from "../open-locker.js";
import { warnOfOutage } from "../quorum-warning.js";
import { rejectWrongMembership } from "./inspect.js";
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
    rejectWrongMembership(
      examined.map(({ backend, status }) => ({ backend, ...(status.kind === "fault" && status) })),
    );
    const { backends: reports, size, quorum } = diagnose(examined, deployment, new Map());
    const votes = reports.filter(({ backend, state }) => backend !== name && state === "voting").length;
    const keepsQuorum = votes >= quorum;
    const effect =
      `Without ${name}, ${votes} of ${size} backends are ready, ${quorum} needed: ` +
      (keepsQuorum
        ? "locks are granted and renewed as usual."
        : "no lock can be granted during the quarantine, and held locks may be lost.");
    await confirm("quarantine", args, `${wrapped(effect)}\nQuarantine ${name}?`);

    const { remainingMs } = await locker.admin.quarantine(name);
    const meanwhile = keepsQuorum
      ? "Existing locks can still be renewed."
      : "No lock can be granted until then.";
    print(
      wrapped(
        `${name} is quarantined for ${formatMs(remainingMs)}, and then grants locks again automatically. ${meanwhile}`,
      ),
    );
    // The quarantine itself is no outage to warn of: the operator has asked for it.
    if (names.some((each) => isDown(locker, each))) warnOfOutage(locker);
    return EXIT.ok.code;
  });
}
