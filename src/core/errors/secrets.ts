/** Redacts credentials from every error of quorum-lock and every line that the CLI prints. */
import { isError } from "./is-error.js";

/**
 * Matches from the scheme to the last "@", because an unencoded password may itself contain "@". The URL
 * templates in our help texts are exempt.
 */
const LOGIN = /\b([a-z][a-z0-9+.-]*:\/\/)(?!\[(?:\[?USER|:ACL-TOKEN)\b).*@/gis;
/**
 * Matches `scheme://user:password` without a host: what follows the colon is not a port. IPv6 addresses are
 * exempt.
 */
const LOGIN_ALONE =
  /\b([a-z][a-z0-9+.-]*:\/\/[^\s:/?#@[\]"]*:)(?!(?:\d{1,5}|PORT)(?:[/?#,"'\s)]|$))[^\s/?#@"]+/gi;
/** Matches URL parameters, `host=a password=b` and JSON. */
const NAMED =
  /((?:pass(?:word|wd|phrase)?|pwd|secret|credentials?|(?:api|access|private)[-_]?key|(?:acl|access|auth)[-_]?token)["']?\s*[=:]\s*["']?)[^\s&;,"']+/gi;
/** `?token=…`, signed URLs and `"token": "…"`. Not "token: 42", which in this project is a fencing token. */
const TOKEN = /((?:token|\bsig|signature|[?&]key|jwt)=["']?|token["']\s*:\s*["'])[^\s&;,"']+/gi;
const AUTHORIZATION = /(\bBearer\s+|\bauthorization["']?\s*[=:]\s*["']?(?:Basic|Token)\s+)[^\s,;"']+/gi;
/**
 * This one sees text of any length. Without a limit on the scheme, it would take quadratic time on "a.a.a.…".
 */
const URL_IN_TEXT = /[a-z][a-z0-9+.-]{0,31}:\/\/[^\s"'<>]+/gi;

/**
 * The patterns for logins take quadratic time, and a value may come from a request body. A longer one is
 * hidden entirely, because cutting it could drop the "@" that marks a password.
 */
export const MAX_SHOWN_LENGTH = 1_024;

/** Hides the passwords in a value, such as a URL. */
export function withoutPasswords(value: string): string {
  if (value.length > MAX_SHOWN_LENGTH) return `*** (${value.length} characters)`;
  return value.replace(LOGIN, "$1***@").replace(LOGIN_ALONE, "$1***").replace(NAMED, "$1***");
}

/**
 * Whether an unknown name may be shown. After a slip such as a stray colon, the name is a whole URL or a part
 * of a password. None of our names has a digit, and most passwords have one.
 */
export function isPlainWord(name: string): boolean {
  return /^[a-z_][a-z_.-]{0,39}$/i.test(name);
}

/** Stands for a name that is no plain word. */
export const HIDDEN_NAME = "(not shown)";

/** Hides a URL's credentials, even if the scheme is missing, and the values of all its parameters. */
export function redactedUrl(url: string): string {
  return (
    url
      // In ?password=a@b, what follows the "@" is no host. In ?password=a&b, what follows the "&" is no name.
      .replace(/([?&]\w*password=).*?(?=&[a-z_.-]+=|$)/gis, "$1***")
      .replace(/^([a-z][a-z0-9+.-]*:\/\/)?.*@/is, "$1***@")
      .replace(/([?&][^=&]*=)[^&]*/gs, "$1***")
  );
}

/** Hides the passwords of URLs in a sentence. */
export function sentenceWithoutPasswords(text: string): string {
  return text.includes("://") ? text.replace(URL_IN_TEXT, withoutPasswords) : text;
}

/** Hides the credentials in third-party text, such as a callback's error. */
export function textWithoutPasswords(text: string): string {
  return [NAMED, TOKEN, AUTHORIZATION].reduce(
    (redacted, secret) => redacted.replace(secret, "$1***"),
    sentenceWithoutPasswords(text),
  );
}

/**
 * Properties in which database and HTTP clients attach the request, with its credentials, or the response.
 */
const CARRIERS = [
  "command",
  "client",
  "connection",
  "config",
  "options",
  "request",
  "lastNodeError",
  "errorResponse",
  "errInfo",
  "writeErrors",
] as const;

/** Properties that may quote the statement or the row, and so reveal a lock's owner id. */
const STATEMENTS = ["sql", "detail", "where", "internalQuery"] as const;

/**
 * A copy of a client's error without credentials and owner ids, or the error itself if it has none. `outer`
 * lists the errors that it has caused. A chain of causes that leads back to one of them is cut there.
 */
export function causeWithoutPasswords(cause: unknown, outer: readonly Error[] = []): unknown {
  if (!isError(cause)) return cause;
  if (outer.includes(cause)) return undefined;

  const inner = causeWithoutPasswords(cause.cause, [...outer, cause]);
  const carried = [
    ...CARRIERS.filter((name) => typeof Reflect.get(cause, name) === "object"),
    ...STATEMENTS.filter((name) => typeof Reflect.get(cause, name) === "string"),
  ];
  if (carried.length === 0 && inner === cause.cause) return cause;

  const fields = Object.getOwnPropertyDescriptors(cause) as PropertyDescriptorMap;
  for (const name of [...carried, "cause"]) delete fields[name];
  const copy = Object.create(Object.getPrototypeOf(cause) as object, fields) as Error;
  // In newer versions of V8, `stack` is an accessor that only works on the original error.
  Object.defineProperty(copy, "stack", { value: cause.stack, configurable: true, writable: true });
  if (inner !== undefined) Object.defineProperty(copy, "cause", { value: inner, configurable: true });

  return copy;
}
