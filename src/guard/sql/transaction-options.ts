/** The options of a guarded transaction. */
import { formatValue, InvalidOptionError } from "../../core/errors/errors.js";
import { optionNames, rejectUnknownOptions } from "../../core/errors/validate.js";

/** An isolation level of SQL. PostgreSQL runs "read uncommitted" as "read committed". */
export type IsolationLevel = "read uncommitted" | "read committed" | "repeatable read" | "serializable";

/** Options for a SQL guard's `transaction`. */
export interface TransactionOptions {
  /**
   * The isolation level of this transaction alone. Default: that of the session. On MySQL and MariaDB, it
   * costs one more round trip.
   *
   * At "repeatable read" and "serializable", the call may reject with the driver's own serialization error,
   * such as PostgreSQL's 40001 after it has waited for the previous holder's commit. Nothing was committed
   * then, so run the transaction again.
   */
  readonly isolationLevel?: IsolationLevel | undefined;
}

const LEVELS: readonly IsolationLevel[] = [
  "read uncommitted",
  "read committed",
  "repeatable read",
  "serializable",
];
const OPTIONS = optionNames<TransactionOptions>({ isolationLevel: true });

/** The result becomes part of a statement, so only known levels pass. Throws `INVALID_OPTION`. @internal */
export function isolationLevelIn(options: TransactionOptions, call: string): IsolationLevel | undefined {
  rejectUnknownOptions(options, OPTIONS, `the options of ${call}()`);
  const { isolationLevel } = options;
  if (isolationLevel === undefined || LEVELS.includes(isolationLevel)) return isolationLevel;

  const rule = `one of ${LEVELS.map(formatValue).join(", ")}`;
  throw new InvalidOptionError({ call, name: "isolationLevel" }, rule, isolationLevel);
}
