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

// Statements that end the transaction

/** Matches `COMMIT` and `ROLLBACK WORK`, but not `ROLLBACK TO mine`. */
const TRANSACTION_CONTROL = String.raw`BEGIN|START|COMMIT|ROLLBACK(?!(\s+WORK)?\s+TO\b)`;
/** Matches `DROP TABLE t`, but not `CREATE TEMPORARY TABLE t` or `DROP PREPARE s`. */
const CREATE_OR_DROP = String.raw`(CREATE|DROP)(?!(\s+OR\s+REPLACE)?\s+(TEMPORARY|PREPARE)\b)`;
/**
 * More of what the manual lists under "Statements That Cause an Implicit Commit". Matches `TRUNCATE t` and
 * `LOAD INDEX INTO CACHE t`, but not `LOAD DATA`.
 */
const IMPLICIT_COMMIT = String.raw`ALTER|RENAME|TRUNCATE|LOCK|GRANT|REVOKE|ANALYZE|CHECK|OPTIMIZE|REPAIR|FLUSH|CACHE|LOAD\s+INDEX`;
/** Any of the three, such as `COMMIT`, `DROP` or `ALTER`. */
const ENDING = `${TRANSACTION_CONTROL}|${CREATE_OR_DROP}|${IMPLICIT_COMMIT}`;
/** A statement that the guard refuses. Matches `check table t`, but not `CHECKSUM TABLE t`. */
const ENDING_STATEMENT = new RegExp(String.raw`^(${ENDING})\b`, "i");

// Statements that may commit

/**
 * CALL and EXECUTE run statements that we can't see. The others commit in some of their forms. Matches
 * `CALL pay()` and `SET PASSWORD`, but not `SET ROLE`.
 */
const DOUBTFUL = String.raw`CALL|EXECUTE|RESET|INSTALL|UNINSTALL|BACKUP|SET\s+(PASSWORD|DEFAULT\s+ROLE)`;
/** Matches `again: ` in `again: LOOP`. */
const LABEL = String.raw`[^\s:]+\s*:\s*`;
/**
 * In MariaDB, a further statement can follow one of these without a semicolon. Matches the start of
 * `IF a THEN COMMIT` and of `again: LOOP COMMIT`.
 */
const COMPOUND = String.raw`(${LABEL})?(IF|ELSE|ELSEIF|CASE|WHEN|BEGIN|LOOP|WHILE|REPEAT|FOR|DECLARE|SET\s+STATEMENT)\b`;
/** Matches `CALL pay()` and `IF a THEN COMMIT`, but not `SHOW CREATE TABLE t`. */
const MAY_RUN_COMMIT = String.raw`^((${COMPOUND}).*)?\b(${ENDING}|${DOUBTFUL})\b`;
/** Matches `autocommit` and `'' =`. The splitter blanks a quoted name, so any may be this variable. */
const AUTOCOMMIT = String.raw`\bautocommit\b|''\s*:?=`;
/** Turning autocommit on commits. Matches `SET @a = 1, autocommit = 1`, but not `DO @@autocommit`. */
const MAY_SET_AUTOCOMMIT = String.raw`^(SET\b|${COMPOUND}).*(${AUTOCOMMIT})`;
/** A statement that is sent, but may hide a commit, such as `call pay()` or `set autocommit = 1`. */
const MAY_COMMIT = new RegExp(`${MAY_RUN_COMMIT}|${MAY_SET_AUTOCOMMIT}`, "is");
/**
 * A text without any of these words can't commit, wherever its strings and comments are. Matches
 * `SELECT 'commit'`, and `50000COMMIT` in an executable comment, but not `SELECT last_commit`.
 */
const TELLING_WORD =
  /(?<![a-z_])(BEGIN|START|COMMIT|ROLLBACK|CREATE|DROP|ALTER|RENAME|TRUNCATE|LOCK|GRANT|REVOKE|ANALYZE|CHECK|OPTIMIZE|REPAIR|FLUSH|CACHE|LOAD|CALL|EXECUTE|RESET|INSTALL|UNINSTALL|BACKUP|PASSWORD|ROLE|AUTOCOMMIT)\b/i;

/** A text that may change the mode. Matches `SET SQL_MODE = 'ANSI_QUOTES'`. */
const MENTIONS_SQL_MODE = /sql_mode/i;
/** A statement that may be the one to change it. Matches `IF a THEN SET b = 1`, but not `DO @offset`. */
const CONTAINS_SET = /\bSET\b/i;

// Strings and comments

/** Matches the `;` and the `'` in `DO 1; DO 'a'`. Brackets quote in MSSQL mode. */
const SEMICOLON_OR_QUOTE = /[;'"`[]/;
/**
 * Two dashes only begin a comment before a space or a control character. Matches `# note` and `-- note` up to
 * the end of the line, but nothing in `1--1`.
 */
const LINE_COMMENT = /(?:#|--(?![!-~\u0080-\uffff]))[^\n]*/;
/** Matches `/*`, and the whole opener of an executable comment, such as `/*!50700`. */
const COMMENT_START = /\/\*(?:M?!(?:\d{5,6})?)?/;
// Matches the `*/` in `/*! DO 1 */`, but not in `2*/* note`, where a comment follows a multiplication.
const EXECUTABLE_COMMENT_END = /\*\/(?!\*)/;
/** All that the splitter stops at. Matches the `;` and the `# note` in `DO 1; # note`. */
const OPENERS = new RegExp(
  [SEMICOLON_OR_QUOTE, LINE_COMMENT, COMMENT_START, EXECUTABLE_COMMENT_END]
    .map(({ source }) => source)
    .join("|"),
  "g",
);
/** Opens a comment whose content a server may run. Matches `/*!`, `/*!50700` and MariaDB's `/*M!100500`. */
const EXECUTABLE_COMMENT_START = /\/\*M?!(?:\d{5,6})?/g;

/** @internal */
export function readMysqlSql(text: string): Sql {
  const openers = new Set(text.match(EXECUTABLE_COMMENT_START));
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
  const mayMixModes = otherModes.length > 0 && MENTIONS_SQL_MODE.test(text);
  const isDoubtful = (statement: string): boolean =>
    !PLAIN_STATEMENT.test(statement) &&
    (MAY_COMMIT.test(statement) || (mayMixModes && CONTAINS_SET.test(statement)));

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
