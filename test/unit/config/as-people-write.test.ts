/** Configuration files and lists of URLs, as people write them. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { readFile } from "../../../src/config/file.js";
import { LIMITS } from "../../../src/core/options/limits.js";
import { messageOf, read } from "./sources.js";

const fieldsIn = (yaml: string): readonly object[] => read({ yaml }).backends.map(({ fields }) => fields);

test.for(["TRUE", "True", "yes", "On", "FALSE", "No", "off"])("reads durable: %s", (text) => {
  const durable = !/^(f|n|off)/i.test(text);
  expect(fieldsIn(`backends: [{ url: "redis://a", durable: ${text} }]`)).toEqual([{ durable }]);
});

test.for(["\r\n", "\r"])("reads lines that end with %j", (end) => {
  expect(read({ yaml: `# locks${end}ttl: 5s${end}` }).options).toEqual({ ttlMs: 5_000 });
});

test("reads a word in any case", () => {
  expect(read({ yaml: "fanOut: ALL" }).options).toEqual({ fanOut: "all" });
});

test.for(["defaults", "x-defaults"])("merges %s into a backend, whose own keys win", (name) => {
  const yaml = `
${name}: &defaults { user: locks, durable: true }
backends:
  - &first { <<: *defaults, url: "redis://a", name: a }
  - { name: b, url: "redis://b", <<: *first }
  - { <<: [{ user: other }, *first], name: c, url: "redis://c" }`;
  expect(fieldsIn(yaml)).toEqual([
    { user: "locks", durable: true, name: "a" },
    { user: "locks", durable: true, name: "b" },
    { user: "other", durable: true, name: "c" },
  ]);
});

test("a dotted key wins over a merged group, and an alias means the latest anchor of its name", () => {
  const yaml = "x-1: &a { ttl: 1s }\nx-2: &a { retry: { count: 1, delay: 1s } }\n<<: *a\nretry.count: 2";
  expect(read({ yaml }).options).toEqual({ retry: { count: 2, delayMs: 1_000 } });
});

test("refuses a map that merges itself", () => {
  expect(messageOf(() => read({ yaml: "x-: &a { <<: *a }" }))).toContain("too many aliases");
});

test("refuses a map that is merged in 2^100 ways", { tags: ["nightly"] }, () => {
  const levels = Array.from({ length: 100 }, (_, i) => `x-${i}: &a${i + 1} { <<: [*a${i}, *a${i}] }`);
  const yaml = ["x-: &a0 {}", ...levels].join("\n");
  expect(messageOf(() => read({ yaml }))).toContain("too many aliases");
});

test("the most backends may share a template that has aliases itself", () => {
  const template = "x-a: &a same\nx-b: &b { user: *a, password: *a, prefix: *a, keyPrefix: *a }";
  const backends = Array.from({ length: LIMITS.maxBackends }, (_, i) => `  - { <<: *b, url: redis://h${i} }`);
  expect(fieldsIn([template, "backends:", ...backends].join("\n"))).toHaveLength(LIMITS.maxBackends);
});

test.for<[string | undefined, number]>([
  [undefined, 20_000],
  ["", 20_000],
  ["5s", 5_000],
])("${TTL:-20s} with TTL=%s is %d ms", ([TTL, ttlMs]) => {
  expect(read({ yaml: "ttl: ${TTL:-20s}", env: { TTL } }).options).toEqual({ ttlMs });
});

test.for([
  ["ttl: ${A:-${B}}", "${NAME} or ${NAME:-default}"],
  ["ttl: ${MY-TTL}", "${NAME} or ${NAME:-default}"],
  ["tll: &a 5s\nwait: *a", 'unknown key "tll"'],
  ["defaults: &a { ttl: 5s }", 'unknown key "defaults"'],
  ['a: &a { prefix: staging }\n"<<": *a', "2:1: the file: unknown key"],
  ["ttl: 5s\n<<: wait", "2:1: the file must be valid YAML"],
  [
    "ttl:\u00a05s",
    "1:5: the file must be written with ordinary spaces, except inside quotes; got a no-break",
  ],
  ["backends:\n\u00a0\u00a0- redis://a", "2:1: the file must be written with ordinary spaces"],
  ["\ufeffprefix: staging\u00a0", "got a no-break space (U+00A0)"],
  ["prefix: sta\u200bging", "1:12: the file must be written with ordinary spaces"],
  ['ttl: "5\u00a0s"', "which contains a no-break space"],
] as const)("refuses %j", ([yaml, message]) => {
  expect(messageOf(() => read({ yaml }))).toContain(message);
});

test("accepts a no-break space in a comment or inside quotes", () => {
  expect(read({ yaml: '#\u00a0why\nlabel: "a\u00a0b"' }).options).toEqual({ label: "a\u00a0b" });
});

test("never shows a default in a URL, which may be a password", () => {
  for (const url of ["redis://:${PW:-hunter2}@a:99999", "redis://:${PW-hunter2}@a"])
    expect(messageOf(() => read({ yaml: `backends: ["${url}"]` }))).not.toContain("hunter2");
});

test.for([
  "redis://a,etcd://b,c,",
  "redis://a\netcd://b,c\n",
  "\r\n  redis://a,\r\n  etcd://b,c,\r\n",
  ",redis://a,, etcd://b,c ,",
  "redis://a etcd://b,c",
])("reads QUORUM_LOCK_BACKENDS=%j", (list) => {
  const { backends } = read({ env: { QUORUM_LOCK_BACKENDS: list } });
  expect(backends.map(({ url }) => url)).toEqual(["redis://a", "etcd://b,c"]);
});

test("reads a file up to the limit, and refuses a larger one, an endless one and UTF-16", async () => {
  const folder = mkdtempSync(join(tmpdir(), "quorum-lock-config-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const place = { kind: "option", name: "--config" } as const;
  const reading = (content: string | Buffer): ReturnType<typeof readFile> => {
    writeFileSync(join(folder, "locks.yaml"), content);
    return readFile({ text: join(folder, "locks.yaml"), place }, {});
  };

  const largest = "ttl: 5s #".padEnd(32 * 1024, "-");
  expect((await reading(largest)).settings.get("ttl")?.text).toBe("5s");
  const tooLarge = { code: "INVALID_CONFIG", rule: "at most 32 KiB" };
  await expect(reading(`${largest}-`)).rejects.toMatchObject(tooLarge);
  await expect(readFile({ text: "/dev/zero", place }, {})).rejects.toMatchObject(tooLarge);
  await expect(reading(Buffer.from("\ufeffttl: 5s", "utf16le"))).rejects.toThrow("saved as UTF-8");
});
