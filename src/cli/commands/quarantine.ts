/** `quorum-lock quarantine`: excludes a backend from votes for a while, as after a restore. */
import { nearest } from "../../config/nearest.js";
import { formatValue } from "../../errors/errors.js";
import type { BackendHealth } from "../../admin/check-health.js";
import { readCommonOptions } from "../common-options.js";
import { confirm } from "../confirm.js";
import { formatMs } from "../../config/duration.js";
import { CommandLineError, EXIT } from "../exit-codes.js";
import { withLocker } from "../open-locker.js";
import type { Arguments } from "../command-spec.js";
import { usage } from "../parse-arguments.js";
import { print, wrapped } from "../output/terminal.js";

export async function quarantine(args: Arguments): Promise<number> {
  const name = args.positional("BACKEND");
  const config = await readCommonOptions(args);
  if (config.options.restartGuard === "off") {
    const why = "there is no quarantine then; give the same options as your programs";
    throw usage("quarantine", `option --restart-guard must not be off: ${why}`);
  }
  return withLocker(config, async (locker, { backends, deployment }) => {
    const names = backends.map((each) => each.name);
    if (!names.includes(name)) {
      const near = nearest(name, names);
      const hint = near === undefined ? "" : `; did you mean ${near}?`;
      const problem = `BACKEND must be the name of one of the backends: ${names.join(", ")}; got ${formatValue(name)}${hint}`;
      throw new CommandLineError(EXIT.usage, problem);
    }
    const examined = await locker.checkHealth();
    const isForeign = examined.some(
      ({ backend, status }) =>
        backend === name && status.kind === "fault" && status.error.code === "BACKEND_METADATA_MISMATCH",
    );
    const foreign = isForeign
      ? `${name} has the settings of other clients, and gets those of this command (max TTL ` +
        `${formatMs(deployment.maxTtlMs)}). First stop all programs with the old settings. `
      : "";
    const effect = effectText(examined, name, deployment.quorum);
    await confirm("quarantine", args, `${wrapped(`${foreign}${effect}`)}\nKeep ${name} from voting?`);
    const { remainingMs } = await locker.quarantine(name);
    const text = `${name} does not vote for another ${formatMs(remainingMs)}; then it votes again by itself. Its locks can be renewed meanwhile.`;
    print(wrapped(text));
    return EXIT.ok.code;
  });
}

function effectText(examined: readonly BackendHealth[], name: string, quorum: number): string {
  const others = examined.filter(
    ({ backend, status }) =>
      backend !== name && status.kind === "reply" && status.reply.kind === "in-service",
  );
  const effect =
    others.length < quorum
      ? "no lock is granted meanwhile, and held locks may be lost"
      : "locks are granted and renewed as usual";
  return `Without ${name} ${others.length} of ${examined.length} backends vote, ${quorum} needed: ${effect}.`;
}
