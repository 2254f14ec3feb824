/** No part of an error shows a password, wherever a slip has put it. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { inspect } from "node:util";
import { expect, onTestFinished, test } from "vitest";
import { loadConfig } from "../../../src/config/index.js";
import { InvalidConfigError } from "../../../src/core/errors/errors.js";
import { fc } from "../../support/fast-check.js";
import { described, messageOf, read, type Written } from "./sources.js";

/** Odd, but findable: every text that is shown is searched for it. */
const ODD = [...new Intl.Segmenter().segment("aZ09 @:/?#%&=,'\"\\${}[]\n\té🔒-!|>*")].map(
  ({ segment }) => segment,
);
const password = fc
  .string({ unit: fc.constantFrom(...ODD), minLength: 1, maxLength: 12 })
  .map((odd) => `Q7x${odd}x7Q`);

test("a password is not shown if it is unquoted, has a line break, and its rest looks like a key", () => {
  expect(textOf({ yaml: "ttl: 3s\n? x7Q" })).not.toContain("x7Q");
});

test("a password appears in no error, warning or description", () => {
  fc.assert(
    fc.property(
      password,
      fc.constantFrom(
        "redis://HOST/LOGIN",
        "mysql://HOST/",
        "postgres://HOST/db",
        "mongodb://HOST",
        "etcd://HOST",
        "consul://HOST",
        "nope://HOST",
      ),
      fc.constantFrom("", "?durable=maybe", "?bogus=1", "/x/y", "?name=a&name=b", ":99999"),
      fc.boolean(),
      (secret, form, tail, encode) => {
        const login = encode ? encodeURIComponent(secret) : secret;
        const url = form.replace("HOST", `u:${login}@h${tail}`);
        const texts = [
          { urls: [url] },
          { env: { QUORUM_LOCK_BACKENDS: url } },
          { yaml: `backends:\n  - url: ${JSON.stringify(url)}\n    bogus: 1` },
          { env: { PW: secret }, yaml: `backends:\n  - url: redis://:\${PW}@h${tail}` },
          {
            env: { PW: secret },
            yaml: `backends:\n  - url: redis://h${tail}\n    password: \${PW}`,
          },
          { env: { QUORUM_LOCK_BACKEND_1_PASSWORD: secret }, urls: [`redis://h${tail}`] },
          { env: { QUORUM_LOCK_BACKEND_1_PASSWORD: secret }, urls: [`sqlite:h`] },
          {
            env: { QUORUM_LOCK_BACKEND_1_PASSWORD: secret, QUORUM_LOCK_BACKENDS: `redis://:${login}@h` },
          },
          { code: { backends: [{ url: `redis://h${tail}`, password: secret }] } },
          { yaml: `backends:\n  - url: redis://h\n    password: ${secret}` },
        ].map(textOf);
        for (const text of texts) {
          expect(text).not.toContain("Q7x");
          expect(text).not.toContain("x7Q");
        }
      },
    ),
    { numRuns: 300 },
  );
});

const urlWith = (secret: string): string => `redis://app:${secret}@h:6379`;
const inBackend = (line: string): Written => ({ yaml: `backends:\n  - url: redis://h\n    ${line}` });
const inList = (item: string): Written => ({ yaml: `backends:\n  - ${item}` });

/** Slips that turn a password, or a part of it, into a name. */
const SLIPS: readonly ((secret: string) => Written)[] = [
  (secret) => inList(`${urlWith(secret)}:\n      name: cache`),
  (secret) => inList(`${JSON.stringify(urlWith(secret))}:`),
  (secret) => ({ yaml: `${JSON.stringify(urlWith(secret))}: a` }),
  (secret) => ({ yaml: `retry: { ${JSON.stringify(secret)}: a }` }),
  (secret) => inBackend(`tls: { ${JSON.stringify(`password=${secret}`)}: a }`),
  (secret) => inBackend(`password ${secret}: a`),
  (secret) => inBackend(`<<: { ${JSON.stringify(secret)}: a }`),
  (secret) => inList(`{ url: redis://h, password: a,${secret}: b }`),
  (secret) => inBackend(`password: ${JSON.stringify(`a\${${secret}}`)}`),
  (secret) => inBackend(`sentinelPassword: ${JSON.stringify(`a\${${secret}}`)}`),
  (secret) => inList(JSON.stringify(urlWith(`a\${${secret}}`))),
  (secret) => inList(JSON.stringify(`${urlWith(`a\${${secret}:-b}`)}/x`)),
  (secret) => inList(JSON.stringify(`redis://h?password=a\${${secret}}`)),
  (secret) => ({ urls: [`redis://h?password=a&${secret.replace(/[&=]/g, "")}`] }),
  (secret) => ({ code: { backends: [{ url: "redis://h", [urlWith(secret)]: "a" }] } }),
  (secret) => ({ code: { backends: [{ url: "redis://h", tls: { [secret]: "a" } }] } }),
  (secret) => ({ env: { [`QUORUM_LOCK_BACKENDS:${urlWith(secret)}?db`]: "1" } }),
  (secret) => ({ env: { [`QUORUM_LOCK_LOGIN ${secret}`]: "=" } }),
];

test("a password that a slip has turned into a name appears in no part of an error", () => {
  const secrets = fc.oneof(password, fc.stringMatching(/^Q7x\w{0,8}x7Q$/));
  fc.assert(
    fc.property(fc.constantFrom(...SLIPS), secrets, (slip, secret) => {
      expect(textOf(slip(secret))).not.toMatch(/Q7x|x7Q/);
    }),
    { numRuns: 300 },
  );
});

test.for([[1], [null]])("nor does one in the name of an option whose value is %j", async ([value]) => {
  const error: unknown = await loadConfig({ [urlWith("Q7x")]: value }).catch((thrown: unknown) => thrown);
  expect(error).toMatchObject({ code: "INVALID_OPTION" });
  expect(wholeOf(error)).not.toContain("Q7x");
});

test("a key that is not shown is found by its parent and its position", () => {
  expect(messageOf(() => read(inBackend("tls: { a b: c }")))).toMatch(
    /^quorum-lock\.yaml:3:12: backends\[0\]\.tls: unknown key \(not shown\); expected one of url, /,
  );
  expect(messageOf(() => read(inBackend("passw0rd: a")))).toContain("did you mean password?");
});

test("an unset variable is named if it can't be part of a password", () => {
  const written = { ...inList("redis://:${PW}@${HOST}"), env: { PW: "pw" } };
  expect(messageOf(() => read(written))).toContain("${HOST}, which is not set");
});

test.for([
  ["redis://:${PW}@h:${BAD}", "tcp://10.0.0.1:6379"],
  ["redis://:${PW}@h/${BAD}", "wrong"],
  ["redis://:${PW}@h?durable=${BAD}", "wrong"],
  ["redis://:${PW}@h?tls.ca=${BAD}", "/wrong"],
  ["redis://:${PW}@h?prefix=${BAD}", "wrong!"],
  ["postgres://u:${PW}@h/d?sslrootcert=${BAD}", "/wrong"],
] as const)("the error for %s names its variables, and shows none of their values", async ([url, BAD]) => {
  const folder = mkdtempSync(join(tmpdir(), "quorum-lock-config-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const file = join(folder, "locks.yaml");
  writeFileSync(file, `backends:\n  - ${url}`);

  const error: unknown = await loadConfig({ file, env: { PW: "Q7x", BAD } }).catch(
    (thrown: unknown) => thrown,
  );
  expect(String(error)).toContain("built from ${PW} and ${BAD}");
  for (const value of ["Q7x", BAD]) expect(wholeOf(error)).not.toContain(value);
});

/** All that anybody gets to see of it. */
function textOf(from: Written): string {
  try {
    const config = read(from);
    return JSON.stringify([described(from), config.warnings, config.backends.map(({ url }) => url)]);
  } catch (error) {
    expect(error).toBeInstanceOf(InvalidConfigError);
    return wholeOf(error);
  }
}

/** Its JSON, and every own field of the error and of its causes, including the stack and other hidden ones. */
function wholeOf(error: unknown): string {
  return JSON.stringify(error) + inspect(error, { depth: null, showHidden: true, maxStringLength: null });
}
