/** Reads SQL as MySQL and MariaDB do. The rules are those of their lexers, `sql/sql_lex.cc`. */
import {
  endOfComment,
  endOfQuoted,
  findKeyword,
  PLAIN_STATEMENT,
  splitStatements,
  type Span,
  type Sql,
} from "../sql/statement-list.js";

/** Decides which executable comments are code. An old server skips those that name a recent version. */
interface Server {
  readonly isMariadb: boolean;
  readonly isOld: boolean;
}

const ANY_SERVER: Server = { isMariadb: false, isOld: false };
const SERVERS: readonly Server[] = [
  ANY_SERVER,
  { isMariadb: false, isOld: true },
  { isMariadb: true, isOld: false },
  { isMariadb: true, isOld: true },
];
/** Every server runs a comment for an older version than this. MariaDB leaves the range to MySQL. */
const FIRST_RECENT_VERSION = 50_700;
const LAST_MYSQL_VERSION = 99_999;

type Mode = "default" | "ANSI_QUOTES" | "NO_BACKSLASH_ESCAPES";
/** The quotes that a backslash can escape, for each `sql_mode`. */
const ESCAPABLE: Readonly<Record<Mode, readonly string[]>> = {
  default: ["'", '"'],
  ANSI_QUOTES: ["'"],
  NO_BACKSLASH_ESCAPES: [],
};

/** Includes what the manual lists under "Statements That Cause an Implicit Commit". */
const ENDING = String.raw`BEGIN|START|COMMIT|ROLLBACK(?!(\s+WORK)?\s+TO\b)|(CREATE|DROP)(?!(\s+OR\s+REPLACE)?\s+(TEMPORARY|PREPARE)\b)|ALTER|RENAME|TRUNCATE|LOCK|GRANT|REVOKE|ANALYZE|CHECK|OPTIMIZE|REPAIR|FLUSH|CACHE|LOAD\s+INDEX`;
const ENDING_STATEMENT = new RegExp(String.raw`^(${ENDING})\b`, "i");
/** CALL and EXECUTE run statements that we can't see. The others commit in some of their forms. */
const DOUBTFUL = String.raw`CALL|EXECUTE|RESET|INSTALL|UNINSTALL|BACKUP|SET\s+(PASSWORD|DEFAULT\s+ROLE)`;
/**
 * In MariaDB, a further statement can follow one of these without a semicolon, as in `IF a THEN COMMIT`. A
 * label may come first.
 */
const COMPOUND = String.raw`([^\s:]+\s*:\s*)?(IF|ELSE|ELSEIF|CASE|WHEN|BEGIN|LOOP|WHILE|REPEAT|FOR|DECLARE|SET\s+STATEMENT)\b`;
/** The splitter blanks a quoted name, so any of those may be this variable. */
const AUTOCOMMIT = String.raw`\bautocommit\b|''\s*:?=`;
const MAY_COMMIT = new RegExp(
  String.raw`^((${COMPOUND}).*)?\b(${ENDING}|${DOUBTFUL})\b|^(SET\b|${COMPOUND}).*(${AUTOCOMMIT})`,
  "is",
);
/** A text without any of these words can't commit, wherever its strings and comments are. */
const TELLING_WORD =
  /(?<![a-z_])(BEGIN|START|COMMIT|ROLLBACK|CREATE|DROP|ALTER|RENAME|TRUNCATE|LOCK|GRANT|REVOKE|ANALYZE|CHECK|OPTIMIZE|REPAIR|FLUSH|CACHE|LOAD|CALL|EXECUTE|RESET|INSTALL|UNINSTALL|BACKUP|PASSWORD|ROLE|AUTOCOMMIT)\b/i;

/** Two dashes only begin a comment before a space or a control character. Brackets quote in MSSQL mode. */
const OPENERS = /[;'"`[]|(?:#|--(?![!-~\u0080-\uffff]))[^\n]*|\/\*(?:M?!(?:\d{5,6})?)?|\*\/(?!\*)/g;
const EXECUTABLE_COMMENT = /\/\*M?!(?:\d{5,6})?/g;

/** @internal */
export function readMysqlSql(text: string): Sql {
  const openers = new Set(text.match(EXECUTABLE_COMMENT));
  // All servers read the comments of an ordinary dump alike, and each further reading blocks the event loop.
  const servers = [...openers].some(dependsOnServer) ? SERVERS : [ANY_SERVER];
  const statements = servers.flatMap((server) => statementsIn(text, server, "default"));

  const mayHideCommit = TELLING_WORD.test(text) && mayCommit(text, { statements, openers, servers });
  return { text, statements, refusal: refusalOf(statements), mayHideCommit };
}

/** A text under the default mode, and what else its meaning depends on. */
interface Reading {
  readonly statements: readonly string[];
  /** Of its executable comments. */
  readonly openers: ReadonlySet<string>;
  readonly servers: readonly Server[];
}

function mayCommit(text: string, { statements, openers, servers }: Reading): boolean {
  // Each reading holds for the whole text. But a server may be recent enough for one comment and too old for
  // the next.
  const versions = new Set([...openers].map(versionOf));
  if ([...versions].filter((version) => version >= FIRST_RECENT_VERSION).length > 1) return true;
  // These three characters either end an executable comment, or begin a comment after a multiplication.
  // Servers differ on which, if the executable comment contains a semicolon.
  if (openers.size > 0 && text.includes("*/*")) return true;

  // A list may also change the mode for its own later statements.
  const otherModes = modesThatDiffer(text);
  const mayMixModes = otherModes.length > 0 && /sql_mode/i.test(text);
  const isDoubtful = (statement: string): boolean =>
    !PLAIN_STATEMENT.test(statement) &&
    (MAY_COMMIT.test(statement) || (mayMixModes && /\bSET\b/i.test(statement)));

  if (statements.some(isDoubtful)) return true;
  return otherModes.some((mode) =>
    servers.some((server) => statementsIn(text, server, mode).some(isDoubtful)),
  );
}

/**
 * Under another mode, `'it\'s late; check the oven'` ends with a statement that begins with CHECK. But its
 * quote is never closed, so no server would run it, and it is left out.
 */
function statementsIn(text: string, server: Server, mode: Mode): readonly string[] {
  let endsInQuote = false;
  const statements = splitStatements(text, {
    openers: OPENERS,
    spanAt(opener, start) {
      const span = spanAt(text, opener, start, server, mode);
      endsInQuote ||= span.end === Infinity;
      return span;
    },
  });
  return endsInQuote && mode !== "default" ? statements.slice(0, -1) : statements;
}

function dependsOnServer(opener: string): boolean {
  return opener.startsWith("/*M") || versionOf(opener) >= FIRST_RECENT_VERSION;
}

function refusalOf(statements: readonly string[]): string | undefined {
  const keyword = findKeyword(statements, ENDING_STATEMENT);
  if (keyword === undefined) return undefined;
  return (
    `${keyword}, which can't run inside a guarded transaction like this. ` +
    "The guard commits by itself, and rolls back if transaction()'s callback throws"
  );
}

/** We don't know the session's mode. It only matters where a backslash precedes a quote. */
function modesThatDiffer(text: string): readonly Mode[] {
  if (text.includes('\\"')) return ["NO_BACKSLASH_ESCAPES", "ANSI_QUOTES"];
  return text.includes("\\'") ? ["NO_BACKSLASH_ESCAPES"] : [];
}

function spanAt(text: string, opener: string, start: number, server: Server, mode: Mode): Span {
  const content = start + opener.length;
  if (opener.startsWith("/*")) return { kind: "comment", end: endOfSkipped(text, opener, start, server) };
  // The other openers of several characters are a line comment, and the end of an executable comment.
  if (opener === "#" || opener.length > 1) return { kind: "comment", end: content };

  const quote = opener === "[" ? "]" : opener;
  return { kind: "quoted", end: endOfQuoted(text, content, quote, ESCAPABLE[mode].includes(quote)) };
}

/** The end of a block comment, or only of its opener if the server runs its content. */
function endOfSkipped(text: string, opener: string, start: number, server: Server): number {
  const isOrdinary = opener === "/*" || (opener.startsWith("/*M") && !server.isMariadb);
  if (isOrdinary) return endOfComment(text, start, 1);
  // Unlike an ordinary comment, one that is skipped for its version may contain another.
  return skips(server, opener) ? endOfComment(text, start, 2) : start + opener.length;
}

function skips({ isMariadb, isOld }: Server, opener: string): boolean {
  const version = versionOf(opener);
  if (version < FIRST_RECENT_VERSION) return false;
  const isOnlyForMysql = opener.startsWith("/*!") && version <= LAST_MYSQL_VERSION;
  return isOld || (isMariadb && isOnlyForMysql);
}

/** 0 if the comment names none. */
function versionOf(opener: string): number {
  return Number(opener.slice(opener.indexOf("!") + 1));
}
