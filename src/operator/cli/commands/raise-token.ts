/** `quorum-lock raise-token`: raises the counter of a key, so that guards accept its next holder. */
import type { Arguments } from "../arguments.js";
import { readCommonOptions, readKey } from "../common-options.js";
import { formatList } from "../../../core/errors/format.js";
import { confirm } from "../confirm.js";
import { EXIT } from "../exit-codes.js";
import { withOperatorLocker } from "../open-locker.js";
import { wrapped } from "../output/layout.js";
import { print, printError } from "../output/terminal.js";
import { keyText } from "../../diagnosis/text.js";

/** Tokens are roughly microseconds since 1970, so one that is more than a day ahead is probably a typo. */
const MAX_AHEAD_MICROS = 86_400_000_000;

export async function raiseToken(args: Arguments): Promise<number> {
  const key = readKey(args);
  const token = args.number("at-least") ?? 0;
  const nowMicros = Date.now() * 1000;
  return withOperatorLocker(await readCommonOptions(args), async (locker, options) => {
    if (token > nowMicros + MAX_AHEAD_MICROS) {
      const what =
        `Tokens are roughly microseconds since 1970, currently ${nowMicros}. ${token} is far higher, and the counter can never be lowered. ` +
        `Compare your value with "highest" in the StaleTokenError.`;
      await confirm("raise-token", args, `${wrapped(what)}\nUse it anyway?`);
    }

    const { backends } = await locker.admin.raiseToken(key, token);
    const missed = backends.flatMap((each) => (each.outcome === "fault" ? [each.backend] : []));
    const rest =
      missed.length === 0 ? "" : `; ${formatList(missed)} did not respond, so run this command again later`;
    print(
      wrapped(
        `The next token for ${keyText(key)} will be higher than ${token}: ${backends.length - missed.length} of ` +
          `${backends.length} backends stored it${rest}. If a process holds the lock, it keeps its old token, so ` +
          `restart that process.`,
      ),
    );

    const volatile = options.backends
      .filter(({ capabilities }) => !capabilities.durable)
      .map(({ name }) => name);
    if (token > nowMicros && volatile.length > 0) {
      printError(
        `warning: this token is ahead of the clock, and a restart would erase it from ${formatList(volatile)}. ` +
          "Tokens can then fall back, so run this command again after each restart until the clock has passed it",
      );
    }
    return EXIT.ok.code;
  });
}
