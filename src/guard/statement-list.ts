/**
 * Splits a list of statements, such as a migration's file. Each statement begins with its first keyword, and
 * lacks its comments, strings and quoted names. A server whose settings change the meaning of a backslash may
 * split it elsewhere, so the guard still watches the server's state.
 */

const IN_COMMENT = String.raw`[^*/]|\*(?!/)|/(?!\*)`;
const NAME_START = String.raw`A-Za-z_\u0080-\uffff`;
const AT_WORD_START = `(?<![${NAME_START}0-9$])`;

const POSTGRES_QUOTED = anyOf(
  String.raw`--[^\n\r]*`,
  // Comments nest.
  String.raw`/\*(?:${IN_COMMENT}|/\*(?:${IN_COMMENT})*\*/)*\*/`,
  String.raw`${AT_WORD_START}[Ee](?:${withBackslashes("'")})+`,
  "'[^']*'",
  '"[^"]*"',
  String.raw`${AT_WORD_START}(\$(?:[${NAME_START}][${NAME_START}0-9]*)?\$).*?\1`,
);
/** The body of such a function is a list of statements without quotes, followed by END. */
const OPEN_BODY = /^CREATE\b.*\bBEGIN\s+ATOMIC\b(?!\s+END\b)/is;

const MYSQL_QUOTED = anyOf(
  String.raw`(?:--(?=\s)|#)[^\n]*`,
  String.raw`/\*.*?\*/`,
  withBackslashes("'"),
  withBackslashes('"'),
  "`[^`]*`",
);

export function postgresStatements(sql: string): readonly string[] {
  let isInBody = false;
  return split(sql, POSTGRES_QUOTED).filter((statement) => {
    const endsBody = isInBody && /^END$/i.test(statement);
    isInBody = isInBody ? !endsBody : OPEN_BODY.test(statement);
    return !endsBody;
  });
}

export function mysqlStatements(sql: string): readonly string[] {
  return split(sql, MYSQL_QUOTED);
}

function split(sql: string, quoted: RegExp): readonly string[] {
  // This spares a bulk insert the search for strings.
  if (!/;\s*\S/.test(sql)) return [sql];
  return sql
    .replaceAll(quoted, " ")
    .split(";")
    .map((statement) => statement.trim());
}

function withBackslashes(quote: string): string {
  return String.raw`${quote}[^${quote}\\]*(?:\\.[^${quote}\\]*)*${quote}`;
}

function anyOf(...patterns: readonly string[]): RegExp {
  return new RegExp(patterns.join("|"), "gs");
}
