/** A planted bug is a list of edits to the TypeScript source. Edits match code, not its layout. */

export interface Edit {
  /** The path from the project root, without the extension. */
  readonly file: string;
  /** Must occur exactly once. Whitespace, comments and trailing commas are ignored. */
  readonly find: string;
  readonly put: string;
  /**
   * For code inside string literals, such as Lua: `find` is matched verbatim, and must occur this many times.
   */
  readonly inStrings?: number;
}

interface Token {
  readonly text: string;
  readonly start: number;
}

/** A comment, a string, a word, or any other visible character. */
const TOKEN = /\/\/.*|\/\*[\s\S]*?\*\/|"(?:\\.|[^"\\\n])*"|[\w$]+|\S/g;
const COMMENT = /^\/[/*]/;
const CLOSING_BRACKET = /^[)\]}]$/;

/**
 * Returns the edited source. Throws unless the edit matches exactly once, so that no bug silently tests
 * nothing.
 */
export function applyEdit(source: string, { file, find, put, inStrings }: Edit): string {
  if (inStrings !== undefined) {
    const parts = source.split(find);
    if (parts.length - 1 === inStrings) return parts.join(put);
    throw new Error(
      `${file}.ts contains ${JSON.stringify(find)} ${parts.length - 1} times instead of ${inStrings}`,
    );
  }

  const tokens = tokenize(source);
  const wanted = tokenize(find);

  const matches = tokens.flatMap((first, index) => {
    const last = tokens[index + wanted.length - 1];
    const isMatch = wanted.every(({ text }, offset) => tokens[index + offset]?.text === text);
    return isMatch && last !== undefined ? [{ start: first.start, end: last.start + last.text.length }] : [];
  });
  const [match] = matches;
  if (match === undefined || matches.length > 1) {
    throw new Error(`${file}.ts contains ${JSON.stringify(find)} ${matches.length} times instead of once`);
  }

  return source.slice(0, match.start) + put + source.slice(match.end);
}

function tokenize(code: string): readonly Token[] {
  const tokens = [...code.matchAll(TOKEN)]
    .map((match) => ({ text: match[0], start: match.index }))
    .filter(({ text }) => !COMMENT.test(text));
  // The formatter adds a trailing comma when it breaks a list into lines.
  const isTrailingComma = ({ text }: Token, index: number): boolean =>
    text === "," && CLOSING_BRACKET.test(tokens[index + 1]?.text ?? "");
  return tokens.filter((token, index) => !isTrailingComma(token, index));
}
