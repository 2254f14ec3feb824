/**
 * Removes the command lines, statements and values that libraries quote in their errors, and keeps the
 * reason. Any argument or parameter may be a secret, and nothing in `mysqldump -pS3CRET` or `params: S3CRET`
 * says so.
 *
 * These rules read messages rather than fields, because applications wrap errors in their own text.
 */

/** Node's child_process and execa. The command's own output follows on the next line. */
const FAILED_COMMAND =
  /\b(Command (?:failed|timed out|was killed|was canceled)[^:\n]{0,80}: )((?:.*\\\n)*.*)/g;
const LEADING_VARIABLES = /^\s*(?:\w+=(?:'[^']*'|"[^"]*"|\\.|[^\s'"\\(`])*\s+)*/;
/**
 * The arguments that are also hidden where the command's output repeats them. Others may be part of the
 * reason.
 */
const SECRET_ARGUMENT =
  /(?:\s-p(?!\s*\/)\s?|\s-a\s?(?![\s./])|\s(?:-u|--user)\s+[^\s:]+:|(?:pass|pwd|secret|token|key|auth)[\w-]{0,20}[=\s])['"]?([^\s'"]+)/gi;

/** Stricter than a keyword, so that "Update of prices failed - try later" stays as it is. */
const STATEMENT_START = [
  /(?:insert|replace|merge)(?: \w+){0,2}\s+into\s/,
  /update\s[^]{1,500}?\sset\s/,
  /delete\s+(?:\S+\s+)?from\s/,
  /(?:select|with|call|alter|create|grant|do|set|copy)\s(?!(?:of|to|not|failed)\s)(?=[^]{0,2000}[`"'=])/,
]
  .map(({ source }) => source)
  .join("|");
const COMMENTS_AND_BRACKETS = /(?:[\s(]|--.*\n|\/\*(?:(?!\*\/)[^])*\*\/)*/.source;

/** In this order, because a quoted value may contain the separator that ends a statement. */
const QUOTATIONS: readonly (readonly [pattern: RegExp, replacement: string])[] = [
  // MySQL
  [
    /\b(Duplicate entry|Incorrect \w+ value:|syntax to use near) '.*?(?:'(?= for key| for column| at line)|$)/gis,
    "$1 '***'",
  ],
  // PostgreSQL
  [
    /\b((?:invalid input (?:syntax|value) for|malformed|value out of range|syntax error in)[\w ."]{0,80}: )".*/gs,
    '$1"***"',
  ],
  [/\bvalue "[^"]*"(?= is out of range)/g, 'value "***"'],
  [/\b(at or near )"E?'.*/gs, '$1"***"'],
  [/\b(Key \([^\n=]{1,200}\)=|Failing row contains )\(.*/g, "$1(***)"],
  // MongoDB and Redis
  [/\b(dup key|with args beginning with): .*/gs, "$1: ***"],
  // Drizzle, which has the reason in its cause.
  [/\bFailed query: .*/gs, "Failed query"],
  // Knex and MikroORM put the statement before the reason.
  [
    new RegExp(`(^|[:\\]-] )${COMMENTS_AND_BRACKETS}(?=${STATEMENT_START})(\\w+)\\s[^]* - `, "i"),
    "$1$2 *** - ",
  ],
  [/\b(Undefined binding\(s\).{0,500}?) query: .*/s, "$1"],
  // Prisma puts the arguments or the source code there.
  [/(Invalid `[^`\n]{1,100}` invocation)[^]*\n(?=\S)/, "$1: "],
  // SQLAlchemy and Laravel
  [/\s(?:\[|\((?:Connection: [^\n]{1,200}?, )?)SQL: .*/gs, ""],
  // psql, bash and Node repeat what they can't parse.
  [/^(LINE \d+: |\S+: -c: line \d+: (?=`)).*/gm, "$1***"],
  [/\b(without null bytes)\. Received .*/s, "$1"],
  // Python's subprocess and Symfony's Process
  [/\bCommand '.*' (?=returned non-zero|timed out|died with)/s, "Command "],
  [/\bThe command ".*" (?=failed)/s, "The command "],
];

/** Where database libraries attach a query's parameters. */
const PARAMETER_FIELDS = ["params", "parameters", "bindings"] as const;
/** Hiding a shorter value wherever it occurs would garble the reason. */
const MIN_SECRET_LENGTH = 6;
/** Keep the cost bounded for a large batch. */
const MAX_AGGREGATED = 20;
const MAX_PARAMETERS = 1_000;
/**
 * Several patterns take quadratic time, and a command may print megabytes. Blocking the event loop for that
 * long would cost this process its other locks. The end is kept too, because some libraries put the reason
 * there.
 */
const HEAD_LENGTH = 6_000;
const TAIL_LENGTH = 2_000;

/**
 * `message` belongs to one of the errors in `chain`. A cause may repeat the parameters of the error that
 * wraps it.
 */
export function withoutQuotedInputs(message: string, chain: readonly unknown[]): string {
  const errors = chain.flatMap((error) => [error, ...listOf(error, "errors", MAX_AGGREGATED)]);
  const secrets = errors.flatMap(parametersOf);

  let text = errors.reduce(withCommandOnOneLine, message);
  if (text.length > HEAD_LENGTH + TAIL_LENGTH)
    text = `${text.slice(0, HEAD_LENGTH)}…${text.slice(-TAIL_LENGTH)}`;

  text = text.replace(FAILED_COMMAND, (_match, start: string, command: string) => {
    for (const [, secret = ""] of command.matchAll(SECRET_ARGUMENT)) secrets.push(secret);
    const [program = "***"] = /^[\w./-]+(?=\s|$)/.exec(command.replace(LEADING_VARIABLES, "")) ?? [];
    // Any part of a compound command may be the one that failed.
    return start + program + (/\s(?:&&|\|\|?)\s/.test(command) ? " …" : "");
  });
  for (const [pattern, replacement] of QUOTATIONS) text = text.replace(pattern, replacement);

  const longestFirst = secrets
    .filter(({ length }) => length >= MIN_SECRET_LENGTH)
    .sort((a, b) => b.length - a.length);
  return longestFirst.reduce((redacted, secret) => redacted.replaceAll(secret, "***"), text);
}

/**
 * Only the fields of a child process's error show where a script of several lines ends, and its output
 * begins. Adds the exit code, which is the only reason if the command has printed nothing.
 */
function withCommandOnOneLine(text: string, error: unknown): string {
  const [message, cmd, stderr, status, code, signal] = [
    "message",
    "cmd",
    "stderr",
    "status",
    "code",
    "signal",
  ].map((name) => fieldOf(error, name));
  const start = "Command failed: ";
  if (typeof message !== "string" || !message.startsWith(start) || signal === undefined) return text;

  const output = typeof stderr === "string" || stderr instanceof Buffer ? stderr.toString() : "";
  const command = (
    typeof cmd === "string" ? cmd : message.slice(start.length, message.length - output.length)
  ).trimEnd();
  const how = typeof signal === "string" ? signal : `exit code ${String(status ?? code)}`;
  return text.replace(start + command, () => `Command failed with ${how}: ${command.replace(/\s+/g, " ")}`);
}

function parametersOf(error: unknown): string[] {
  const values = PARAMETER_FIELDS.flatMap((name) => listOf(error, name, MAX_PARAMETERS));
  return values.filter((value) => typeof value === "string");
}

function listOf(error: unknown, name: string, maxLength: number): readonly unknown[] {
  const list = fieldOf(error, name);
  return Array.isArray(list) ? list.slice(0, maxLength) : [];
}

function fieldOf(error: unknown, name: string): unknown {
  try {
    return Reflect.get(Object(error) as object, name);
  } catch {
    // A getter threw. The rules for messages still apply.
    return undefined;
  }
}
