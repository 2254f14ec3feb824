/** `quorum-lock config`: shows the configuration, with the source of each value. */
import { describeConfig, type DescribedValue } from "../../../config/describe.js";
import { readCommonOptions, requireBackends } from "../common-options.js";
import { RUN_TTL_MS_DEFAULT } from "../run/settings.js";
import { EXIT } from "../exit-codes.js";
import type { Arguments } from "../arguments.js";
import { coloursOfStdout, print, printError, printJson } from "../output/terminal.js";
import { printable } from "../../diagnosis/text.js";
import { table } from "../output/table.js";

export async function config(args: Arguments): Promise<number> {
  const found = await readCommonOptions(args);
  requireBackends(found);
  const values = describeConfig(found, { ttlMs: RUN_TTL_MS_DEFAULT });
  for (const warning of found.warnings) printError(warning);
  if (args.has("json")) printJson({ values });
  else print(asText(values));
  return EXIT.ok.code;
}

function asText(values: readonly DescribedValue[]): string {
  const { dim } = coloursOfStdout();
  return table(
    values.map(({ key, value, source, from }) => {
      const place = source === "option" ? "command line" : source;
      return [key, printable(value ?? "(not shown)"), dim(from === null ? place : `${place} ${from}`)];
    }),
  );
}
