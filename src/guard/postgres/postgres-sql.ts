/** Reads SQL as PostgreSQL does. The rules are those of its lexer, `src/backend/parser/scan.l`. */
import {
  endOfComment,
  endOfQuoted,
  findKeyword,
  splitStatements,
  type Span,
  type Sql,
} from "../sql/statement-list.js";

/** The session's `standard_conforming_strings`. If it is off, a backslash escapes a quote in any string. */
type Strings = "standard" | "with escapes";

const ENDING_STATEMENT =
  /^(BEGIN|START|COMMIT|END|ABORT|PREPARE\s+TRANSACTION|ROLLBACK(?!(\s+\w+)?\s+TO\b))\b/i;
/** It erases the setting that marks the guarded transaction, which would then look as if it had ended. */
const RESET_ALL = /^RESET\s+ALL\b/i;

const NAME_START = String.raw`A-Za-z_\u0080-\uffff`;
const AT_WORD_START = `(?<![${NAME_START}0-9$])`;
const DOLLAR_QUOTE = String.raw`\$(?:[${NAME_START}][${NAME_START}0-9]*)?\$`;
const OPENERS = new RegExp(String.raw`[;'"]|--[^\n\r]*|/\*|${AT_WORD_START}(?:[Ee]'|${DOLLAR_QUOTE})`, "g");
const OPEN_BODY = new RegExp(String.raw`${AT_WORD_START}BEGIN\s+ATOMIC(?![${NAME_START}0-9$]|\s+END$)`, "i");
const SPACE_OR_LINE_COMMENT = /[ \t\n\r\f\v]+|--[^\n\r]*/y;

/** @internal */
export function readPostgresSql(text: string): Sql {
  const statements = statementsIn(text, "standard");
  // We don't know the session's rule. The server parses a whole list first, so one rule holds for all of it.
  const underOtherRule = text.includes("\\'") ? statementsIn(text, "with escapes") : [];
  const mayHideCommit = underOtherRule.some((each) => ENDING_STATEMENT.test(each));
  return { text, statements, refusal: refusalOf(statements), mayHideCommit };
}

function refusalOf(statements: readonly string[]): string | undefined {
  if (statements.some((each) => RESET_ALL.test(each)))
    return "RESET ALL, which would erase the guard's own settings. Reset each of your settings by name";

  const keyword = findKeyword(statements, ENDING_STATEMENT);
  if (keyword === undefined) return undefined;
  return (
    `${keyword}, which can't run inside a guarded transaction like this. ` +
    "A transaction on tx needs a BEGIN without modes, and then a COMMIT or ROLLBACK, each in a query of its own"
  );
}

/** Leaves out the END that closes a function's body. Any other END commits. */
function statementsIn(text: string, strings: Strings): readonly string[] {
  const statements = splitStatements(text, {
    openers: OPENERS,
    spanAt: (opener, start) => spanAt(text, opener, start, strings),
  });

  let isInBody = false;
  return statements.filter((statement) => {
    const endsBody = isInBody && /^END$/i.test(statement);
    isInBody = isInBody ? !endsBody : opensBody(statement);
    return !endsBody;
  });
}

function spanAt(text: string, opener: string, start: number, strings: Strings): Span {
  const content = start + opener.length;
  if (opener.startsWith("--")) return { kind: "comment", end: content };
  if (opener === "/*") return { kind: "comment", end: endOfComment(text, start, Infinity) };
  if (opener === '"') return { kind: "quoted", end: endOfQuoted(text, content, '"', false) };
  if (opener.startsWith("$")) {
    const closer = text.indexOf(opener, content);
    return { kind: "quoted", end: closer === -1 ? text.length : closer + opener.length };
  }
  if (opener === "'" && strings === "standard")
    return { kind: "quoted", end: endOfQuoted(text, content, "'", false) };
  return { kind: "quoted", end: endOfEscapeString(text, content) };
}

/** A string on a later line continues an `E'…'` string, and has its escapes without an `E` of its own. */
function endOfEscapeString(text: string, content: number): number {
  let end = endOfQuoted(text, content, "'", true);
  for (;;) {
    const next = endOfSpace(text, end);
    const isContinued = text[next] === "'" && /[\n\r]/.test(text.slice(end, next));
    if (!isContinued) return end;
    end = endOfQuoted(text, next + 1, "'", true);
  }
}

function endOfSpace(text: string, start: number): number {
  let end = start;
  SPACE_OR_LINE_COMMENT.lastIndex = start;
  while (SPACE_OR_LINE_COMMENT.test(text)) end = SPACE_OR_LINE_COMMENT.lastIndex;
  return end;
}

/**
 * True if a body of statements without quotes follows, up to an END. Neither word is reserved: in
 * parentheses or in another statement, `begin atomic` can be a column and its alias.
 */
function opensBody(statement: string): boolean {
  if (!/^CREATE\s+(OR\s+REPLACE\s+)?(FUNCTION|PROCEDURE)\b/i.test(statement)) return false;
  return OPEN_BODY.test(withEmptyParentheses(statement));
}

function withEmptyParentheses(statement: string): string {
  let depth = 0;
  let outside = "";
  for (const character of statement) {
    if (character === ")") depth--;
    if (depth === 0) outside += character;
    if (character === "(") depth++;
  }
  return outside;
}
