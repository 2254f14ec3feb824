/** `quorum-lock list`: lists the locks on all backends. */
import type { ListedBackend } from "../../../core/admin/list.js";
import { readCommonOptions } from "../common-options.js";
import { CommandLineError, EXIT } from "../exit-codes.js";
import { withRemedy } from "../../../core/errors/remedies.js";
import { watch } from "../output/watch.js";
import { FAULT_FIELDS, field, list as jsonList, oneOf, printJson, type JsonFields } from "../output/json.js";
import { withLocker, withOperatorLocker } from "../open-locker.js";
import type { Arguments } from "../command-spec.js";
import { fittedTable, painted, type Column } from "../output/table.js";
import { canRedraw, print, printError } from "../output/terminal.js";
import { isDown } from "../../diagnosis/outage.js";
import {
  coverageText,
  findLocks,
  locksStatus,
  summarizeLock,
  type FoundLocks,
  type LockSummary,
} from "../../diagnosis/lock-summary.js";
import { keyFields, rejectWrongMembership } from "./inspect.js";

const COLUMNS: readonly Column<LockSummary>[] = [
  { title: "KEY", cell: ({ key }) => key, minWidth: 24 },
  { title: "STATUS", cell: ({ status }) => painted(status) },
  { title: "HOLDER", cell: ({ holder }) => holder, minWidth: 16, isOptional: true },
  { title: "AGE", cell: ({ heldFor }) => heldFor, isOptional: true },
  { title: "EXPIRES", cell: ({ expiresIn }) => expiresIn, isOptional: true },
  { title: "WAITING", cell: ({ waiters }) => waiters, isOptional: true },
  { title: "BACKENDS", cell: ({ backends }) => backends, isOptional: true },
  { title: "TOKEN", cell: ({ token }) => token, isOptional: true },
];

const BACKEND: JsonFields<ListedBackend> = {
  backend: field("string", "the backend's name", "backend"),
  outcome: field(
    oneOf("listed", "quarantined", "unused", "unfinished", "fault"),
    "listed: all its keys were read",
    "outcome",
  ),
  ...FAULT_FIELDS,
};

export const fields: JsonFields<FoundLocks> = {
  keys: jsonList(
    "sorted; each with the fields of inspect, up to backends",
    ({ reports }) => reports.toSorted((a, b) => (a.key < b.key ? -1 : 1)),
    keyFields,
  ),
  backends: jsonList("the outcome for each backend", ({ backends }) => backends, BACKEND),
  truncated: field("boolean", "whether the listing stopped at --limit", "truncated"),
  complete: field("boolean", "true if the listing is certain to include every held lock", "complete"),
};

export async function list(args: Arguments): Promise<number> {
  const limit = args.number("limit") ?? 0;
  const prefix = args.positional("PREFIX");
  // A watch shows the failed backends on its screen.
  const open = args.has("watch") ? withLocker : withOperatorLocker;
  return open(await readCommonOptions(args), async (locker) => {
    const poll = async (): Promise<FoundLocks> => {
      const found = await findLocks(locker, { prefix, limit });
      rejectWrongMembership(found.backends);
      return found;
    };
    if (args.has("watch")) return watch(args, { poll, fields, textOf: (found) => screenOf(found, limit) });

    const found = await poll();
    if (args.has("json")) printJson(found, fields);
    else if (found.reports.length > 0) print(tableOf(found));
    else if (found.complete && canRedraw()) print("no locks");

    if (found.truncated) printError(truncationText(limit));
    if (found.truncated || found.complete) return EXIT.ok.code;
    const backends = found.backends.filter(({ backend }) => !isDown(locker, backend));
    throw new CommandLineError(EXIT.unavailable, warningOf({ ...found, backends }) ?? "");
  });
}

function tableOf({ reports }: FoundLocks): string {
  return fittedTable(COLUMNS, reports.map(summarizeLock));
}

function screenOf(found: FoundLocks, limit: number): string {
  const warning = found.truncated ? truncationText(limit) : warningOf(found);
  return [...(warning === undefined ? [] : [warning]), locksStatus(found).text, tableOf(found)].join("\n");
}

function truncationText(limit: number): string {
  return `only the first ${limit} locks are shown; use a higher --limit or a longer PREFIX`;
}

function warningOf(found: FoundLocks): string | undefined {
  const text = coverageText(found);
  const faults = found.backends.flatMap((each) => (each.outcome === "fault" ? [each.error] : []));
  return text === undefined ? undefined : withRemedy(text, faults);
}
