/** Removes passwords from every error of quorum-lock and from every line that the command line prints. */

/**
 * From the scheme to the last "@", since a password that is not encoded may contain "@". The form of a URL that the
 * help shows has no password.
 */
const LOGIN = /\b([a-z][a-z0-9+.-]*:\/\/)(?!\[(?:\[?USER|:ACL-TOKEN)\b).*@/gis;
/** A login without a host: no port follows the colon. Brackets would hold an IPv6 address. */
const LOGIN_ALONE =
  /\b([a-z][a-z0-9+.-]*:\/\/[^\s:/?#@[\]"]*:)(?!(?:\d{1,5}|PORT)(?:[/?#,"'\s)]|$))[^\s/?#@"]+/gi;
/** Parameters of URLs, `host=a password=b` and JSON. */
const NAMED =
  /((?:pass(?:word|wd|phrase)?|pwd|secret|credentials?|(?:api|access|private)[-_]?key|(?:acl|access|auth)[-_]?token)["']?\s*[=:]\s*["']?)[^\s&;,"']+/gi;
/** `?token=…`, signed URLs and `"token": "…"`. Not "token: 42", which in this project is a fencing token. */
const TOKEN = /((?:token|\bsig|signature|[?&]key|jwt)=["']?|token["']\s*:\s*["'])[^\s&;,"']+/gi;
const AUTHORIZATION = /(\bBearer\s+|\bauthorization["']?\s*[=:]\s*["']?(?:Basic|Token)\s+)[^\s,;"']+/gi;
const URL_IN_TEXT = /\b[a-z][a-z0-9+.-]*:\/\/[^\s"'<>]+/gi;

/** Hides the passwords in a value, such as a URL. */
export function withoutPasswords(value: string): string {
  return value.replace(LOGIN, "$1***@").replace(LOGIN_ALONE, "$1***").replace(NAMED, "$1***");
}

/** Hides the passwords of URLs in a sentence. */
export function sentenceWithoutPasswords(text: string): string {
  return text.includes("://") ? text.replace(URL_IN_TEXT, withoutPasswords) : text;
}

/** Hides the credentials in a text that is not ours, such as the error of a job. */
export function textWithoutPasswords(text: string): string {
  return [NAMED, TOKEN, AUTHORIZATION].reduce(
    (redacted, secret) => redacted.replace(secret, "$1***"),
    sentenceWithoutPasswords(text),
  );
}

/** Properties in which clients and HTTP libraries keep the request with its login, or the reply. */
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

/** Texts of a server's error that may show the statement or the row, and with it the owner of a lock. */
const STATEMENTS = ["sql", "detail", "where", "internalQuery"] as const;

/** A copy of a client's error without logins and owners, or the error itself if it has none. */
export function causeWithoutPasswords(cause: unknown): unknown {
  if (!(cause instanceof Error)) return cause;
  const inner = causeWithoutPasswords(cause.cause);
  const carried = [
    ...CARRIERS.filter((name) => typeof Reflect.get(cause, name) === "object"),
    ...STATEMENTS.filter((name) => typeof Reflect.get(cause, name) === "string"),
  ];
  if (carried.length === 0 && inner === cause.cause) return cause;
  const fields = Object.getOwnPropertyDescriptors(cause) as PropertyDescriptorMap;
  for (const name of carried) delete fields[name];
  const copy = Object.create(Object.getPrototypeOf(cause) as object, fields) as Error;
  // In newer versions of V8 an accessor that only works on the original error.
  Object.defineProperty(copy, "stack", { value: cause.stack, configurable: true, writable: true });
  if (inner !== undefined) Object.defineProperty(copy, "cause", { value: inner, configurable: true });
  return copy;
}
