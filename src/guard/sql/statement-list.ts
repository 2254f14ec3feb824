/**
 * Splits a list of statements, such as a migration's file. It is the only code that knows where a comment or
 * a string begins, with the help of a {@link Lexer} for each database. Its time is linear in the text.
 */

/** What a guard knows about the text of one query. @internal */
export interface Sql {
  readonly text: string;
  /** As {@link splitStatements} finds them under the server's default settings. */
  readonly statements: readonly string[];
  /** Names a statement that must not be sent, and says what to do instead. */
  readonly refusal: string | undefined;
  /**
   * True if the text may commit although it isn't refused. If another transaction follows, its rollback looks
   * like that of the guarded one.
   */
  readonly mayHideCommit: boolean;
}

/** How a server reads comments, strings and quoted names. */
interface Lexer {
  /** A global pattern for a semicolon, and for whatever opens a {@link Span}. */
  readonly openers: RegExp;
  /** The span that `opener` begins at the position `start`. */
  readonly spanAt: (opener: string, start: number) => Span;
}

/** A part of the text in which a semicolon or a keyword means nothing. @internal */
export interface Span {
  readonly kind: "comment" | "quoted";
  /** The position after its last character. Infinity for a quote that is never closed. */
  readonly end: number;
}

/** A statement that can't end its transaction, not even through a function or a trigger. @internal */
export const PLAIN_STATEMENT: RegExp = /^(SELECT|INSERT|UPDATE|DELETE|REPLACE|MERGE|WITH)\b/i;

/**
 * Each statement begins with its first keyword. A comment becomes a space, and a string or a quoted name
 * becomes `''`. Only a plain statement is left as it is, because it may be a bulk insert of many megabytes.
 *
 * @internal
 */
export function splitStatements(text: string, lexer: Lexer): readonly string[] {
  const lastSeparator = text.lastIndexOf(";", text.trimEnd().length - 2);
  const statements: string[] = [];

  let start = startOfCode(text, 0, lexer);
  while (start < text.length) {
    const isPlain = PLAIN_STATEMENT.test(text.slice(start));
    const end = isPlain && start > lastSeparator ? text.length : endOfStatement(text, start, lexer);
    statements.push(isPlain ? text.slice(start, end) : codeBetween(text, start, end, lexer));
    start = startOfCode(text, end + 1, lexer);
  }
  return statements.map((each) => each.trimEnd()).filter((each) => each !== "");
}

/** Skips white space and comments. */
function startOfCode(text: string, from: number, lexer: Lexer): number {
  let position = from;
  for (;;) {
    position = text.length - text.slice(position).trimStart().length;
    // Nothing that begins with a letter is a comment.
    if (/^\w/.test(text.slice(position))) return position;

    const opener = nextOpener(text, position, lexer);
    if (opener?.index !== position || opener[0] === ";") return position;
    const span = lexer.spanAt(opener[0], position);
    if (span.kind !== "comment") return position;
    position = span.end;
  }
}

/** The position of the statement's semicolon, or the end of the text. */
function endOfStatement(text: string, start: number, lexer: Lexer): number {
  let opener = nextOpener(text, start, lexer);
  while (opener !== null && opener[0] !== ";")
    opener = nextOpener(text, lexer.spanAt(opener[0], opener.index).end, lexer);
  return opener?.index ?? text.length;
}

function codeBetween(text: string, start: number, end: number, lexer: Lexer): string {
  let code = "";
  let position = start;
  for (;;) {
    const opener = nextOpener(text, position, lexer);
    if (opener === null || opener.index >= end) return code + text.slice(position, end);

    const span = lexer.spanAt(opener[0], opener.index);
    code += text.slice(position, opener.index) + (span.kind === "comment" ? " " : "''");
    position = span.end;
  }
}

function nextOpener(text: string, from: number, { openers }: Lexer): RegExpExecArray | null {
  openers.lastIndex = from;
  return openers.exec(text);
}

/** The end of a string or a name whose content begins at `from`. A doubled quote is content. @internal */
export function endOfQuoted(text: string, from: number, quote: string, hasEscapes: boolean): number {
  let position = from;
  for (;;) {
    const found = text.indexOf(quote, position);
    if (found === -1) return Infinity;

    if (hasEscapes && isEscaped(text, found)) position = found + 1;
    else if (text[found + 1] === quote) position = found + 2;
    else return found + 1;
  }
}

function isEscaped(text: string, position: number): boolean {
  let backslashes = 0;
  while (text[position - backslashes - 1] === "\\") backslashes++;
  return backslashes % 2 === 1;
}

/** The end of the block comment at `start`. With a `maxDepth` of 1, comments don't nest. @internal */
export function endOfComment(text: string, start: number, maxDepth: number): number {
  let depth = 0;
  let position = start;
  do {
    if (depth < maxDepth && text.startsWith("/*", position)) {
      depth++;
      position += 2;
    } else if (text.startsWith("*/", position)) {
      depth--;
      position += 2;
    } else {
      position++;
    }
  } while (depth > 0 && position < text.length);
  return position;
}

/** The first words that `pattern` matches in any of the statements, for a message. @internal */
export function findKeyword(statements: readonly string[], pattern: RegExp): string | undefined {
  const statement = statements.find((each) => pattern.test(each));
  return statement?.match(pattern)?.[0].toUpperCase().replaceAll(/\s+/g, " ");
}
