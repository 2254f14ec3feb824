/** Compares the promise of `losslessFailover` with the primary's replication settings. */
import type { Finding } from "../../core/store/backend.js";
import { good, warning } from "../shared/findings.js";
import type { Row } from "./connection.js";

const ANY_NAME = "*";

/** The row is the result of the statement `STANDBYS`. */
export function standbyFinding([setting, connectedNames]: Row): Finding {
  const { required, names } = parseStandbyNames(setting ?? "");
  if (names.length === 0) {
    const text =
      "losslessFailover is set, but no standby is synchronous: a failover now could give a lock two holders";
    return warning(
      "durability",
      text,
      "remove losslessFailover, or turn on synchronous replication (your application's commits then wait for the standby too, and hang while it is down)",
    );
  }

  const connected = (JSON.parse(connectedNames ?? "[]") as string[])
    .map((name) => name.toLowerCase())
    .filter((name) => names.includes(name) || names.includes(ANY_NAME));
  if (connected.length < required) {
    const text = `commits hang, because too few synchronous standbys are connected (${connected.length} of ${required})`;
    return warning("durability", text, "start the standby, or correct synchronous_standby_names");
  }

  // Several standbys may share a name, and one that is down now can still be promoted later.
  const absent = names.filter((name) => name !== ANY_NAME && !connected.includes(name));
  const eligible = connected.length + absent.length;
  if (eligible > required) {
    const text = `losslessFailover is set, but only ${required} of ${eligible} synchronous standbys must confirm a commit: promoting one that lags could give a lock two holders`;
    const remedy =
      "unless your failover manager always promotes the standby that is furthest ahead, remove losslessFailover, or require all of them in synchronous_standby_names (your application's commits then hang while any of them is down)";
    return warning("durability", text, remedy);
  }
  return good("durability", `a failover to ${connected.join(" or ")} is lossless`);
}

/**
 * Parses "[FIRST | ANY] COUNT (NAME, ...)" or "NAME, ...". Names may be quoted, and are never case-sensitive.
 */
function parseStandbyNames(setting: string): {
  readonly required: number;
  readonly names: readonly string[];
} {
  const [, count = "1", list = setting] =
    /^\s*(?:(?:first|any)\s+)?(\d+)\s*\((.*)\)\s*$/is.exec(setting) ?? [];
  const names = [...list.toLowerCase().matchAll(/"((?:[^"]|"")*)"|[^\s,]+/g)].map(
    ([plain, quoted]) => quoted?.replaceAll('""', '"') ?? plain,
  );
  return { required: Number(count), names };
}
