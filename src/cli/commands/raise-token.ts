/** `quorum-lock raise-token`: raises the counter of a key, so that guards accept its next holder. */
import { readCommonOptions, readKey } from "../common-options.js";
import { confirm } from "../confirm.js";
import { EXIT } from "../exit-codes.js";
import { withLocker } from "../open-locker.js";
import type { Arguments } from "../command-spec.js";
import { keyText, print, wrapped } from "../output/terminal.js";

/** Tokens are about microseconds since 1970. One that is a day ahead is probably a typing error. */
const MAX_AHEAD_MICROS = 86_400_000_000n;

export async function raiseToken(args: Arguments): Promise<number> {
  const key = readKey(args);
  const token = BigInt(args.number("at-least") ?? 0);
  const nowMicros = BigInt(Date.now()) * 1000n;
  return withLocker(await readCommonOptions(args), async (locker) => {
    if (token > nowMicros + MAX_AHEAD_MICROS) {
      const what =
        `Tokens are about microseconds since 1970, now ${nowMicros}. ${token} is far above, and cannot be lowered again. ` +
        `Compare it with the "highest" of the StaleTokenError.`;
      await confirm("raise-token", args, `${wrapped(what)}\nUse it all the same?`);
    }
    const { backends } = await locker.raiseToken(key, token);
    const missed = backends.flatMap((each) => (each.outcome === "fault" ? [each.backend] : []));
    const rest =
      missed.length === 0 ? "" : `; ${missed.join(" and ")} did not answer; repeat this command when they do`;
    print(
      wrapped(
        `The next token of ${keyText(key)} will be larger than ${token}: ${backends.length - missed.length} of ` +
          `${backends.length} backends remember it${rest}. The current holder keeps its old token: restart it, ` +
          `so that it acquires the lock again.`,
      ),
    );
    return EXIT.ok.code;
  });
}
