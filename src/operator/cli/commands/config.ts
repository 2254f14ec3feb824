/** `quorum-lock config`: shows the configuration, with the source of each value. */
import { describeConfig, type DescribedValue } from "../../../config/describe.js";
import { readCommonOptions, requireBackends } from "../common-options.js";
import { RUN_TTL_MS_DEFAULT } from "../run/settings.js";
import { EXIT } from "../exit-codes.js";
import { field, list, oneOf, printJson, type JsonFields } from "../output/json.js";
import type { Arguments } from "../command-spec.js";
import { coloursOfStdout, print, printError } from "../output/terminal.js";
import { table } from "../output/table.js";

const VALUE: JsonFields<DescribedValue> = {
  key: field("string", "such as ttl, backends[0].url or backends[0].tls.ca", "key"),
  value: field("string | null", "as written in a file; null for a secret", "value"),
  secret: field("boolean", "whether it is a secret", ({ value }) => value === null),
  source: field(oneOf("option", "variable", "file", "default"), "option: a command-line flag", "source"),
  from: field("string | null", "the option, the variable, or file:line:column; null for a default", "from"),
};

export const fields: JsonFields<readonly DescribedValue[]> = {
  values: list("the backends, then every setting", (values) => values, VALUE),
};

export async function config(args: Arguments): Promise<number> {
  const found = await readCommonOptions(args);
  requireBackends(found);
  const values = describeConfig(found, { ttlMs: RUN_TTL_MS_DEFAULT });
  for (const warning of found.warnings) printError(warning);
  if (args.has("json")) printJson(values, fields);
  else print(asText(values));
  return EXIT.ok.code;
}

function asText(values: readonly DescribedValue[]): string {
  const { dim } = coloursOfStdout();
  return table(
    values.map(({ key, value, source, from }) => {
      const place = source === "option" ? "command line" : source;
      return [key, value ?? "(not shown)", dim(from === null ? place : `${place} ${from}`)];
    }),
  );
}
