/** What YAML allows, but would silently change a value: tags, null and a second document. */
import { expect, test } from "vitest";
import { messageOf, read } from "./sources.js";

test.for([
  ["a value", "ttl: 5s\nprefix: !env STAGE", "2:9"],
  ["a quoted value", 'prefix: !stage "a"', "1:9"],
  ["a block of text", "prefix: !stage |\n  a", "1:9"],
  ["a key", "ttl: 5s\n!stage prefix: a", "2:1"],
  ["a list", "backends: !extend # so!\n  - redis://a", "1:11"],
  ["an item", "backends:\n  - redis://a\n  - !lookup B", "3:5"],
  ["a map", "retry: !override\n  !!str count: 1", "1:8"],
  ["the whole file", "--- !settings\nttl: 5s", "1:5"],
  ["a template", "x-stage: &stage !env STAGE\nprefix: *stage", "1:17"],
  ["a value after known tags", "retry: ! { count: !!int 1 }\nprefix: !stage a", "2:9"],
  ["a value, without a name", "prefix: ! a", "1:11"],
  ["a value, in full", "prefix: !<tag:example.com,2000:x> a", "1:9"],
  ["a value, redefined", "%TAG !! tag:example.com,2000:\n---\nprefix: !!str a", "3:9"],
  ["base64", "ttl: !!binary M3M=", "1:6"],
  ["a set", "retry: !!set { count: 1 }", "1:8"],
  ["the wrong kind of node", "backends: !!str [redis://a]", "1:11"],
] as const)("refuses a tag on %s", ([, yaml, place]) => {
  const message = messageOf(() => read({ yaml }));
  expect(message).toContain(`quorum-lock.yaml:${place}:`);
  expect(message).toContain("must be written without tags");
});

test.for([
  "backends:\n  - url: redis://a\n    password: !hunter2",
  "backends:\n  - url: redis://a\n    password: !hunter2 and more",
  "backends:\n  - url: redis://a\n    password: !!hunter2",
  "backends:\n  - url: redis://a\n    password: !env hunter2",
  "backends:\n  - url: redis://a\n    Password: !hunter2 and more",
  "backends: [{ url: redis://a, password: a,!hunter2 b }]",
  "backends:\n  - !lookup redis://:hunter2@a",
  "x-login: &login !hunter2 and more",
])("prints no password from %j", (yaml) => {
  const message = messageOf(() => read({ yaml }));
  expect(message).toContain("written without tags");
  expect(message).not.toContain("hunter2");
});

test("reads the tags that change nothing, and a ! that is no tag", () => {
  const yaml = `
x-login: &login !!map { password: "!secret", user: a!b }
backends: !!seq
  - !!merge <<: *login
    !!str url: !!str redis://a
    durable: !!bool true
    database: !!int 2`;
  expect(read({ yaml }).backends.map(({ fields }) => fields)).toEqual([
    { password: "!secret", user: "a!b", durable: true, database: "2" },
  ]);
});

test.for(["null", "Null", "NULL", "~", "!!null null", "*none"])("refuses prefix: %s", (value) => {
  const message = messageOf(() => read({ yaml: `x-none: &none null\nprefix: ${value}` }));
  expect(message).toMatch(/^quorum-lock\.yaml:\d:\d+: prefix must be given a value; got null\./);
  expect(message).toContain("remove it from the file");
});

test.for([
  ["backends:\n  - url: redis://a\n    prefix: null", "3:13: backends[0].prefix"],
  ["x-a: &a\n  table: NULL\nbackends: [{ <<: *a, url: postgres://a }]", "2:10: backends[0].table"],
  ["backends: [{ url: redis://a, tls: { ca: ~ } }]", "1:41: backends[0].tls.ca"],
  ["backends: [null]", "1:12: backends[0]"],
  ["listId:\nttl: 5s", "1:8: listId"],
] as const)("refuses the null in %j", ([yaml, place]) => {
  expect(messageOf(() => read({ yaml }))).toContain(`${place} must be given a value`);
});

test.for(["null", "NULL"])("the advice for prefix: %s keeps the locks where they were", (text) => {
  const advice = /write (\S+) in quotes/.exec(messageOf(() => read({ yaml: `prefix: ${text}` })))?.[1];
  const { backends } = read({ yaml: `prefix: ${advice}`, urls: ["redis://a"] });
  expect(backends[0]?.fields.prefix).toBe(text);
});

test.for(["*hunter2", "@hunter2", '"hunter2', '"\\hunter2"', "|hunter2", "hunter2: a", "&hunter2: a"])(
  "names the line, but not the password %s",
  (password) => {
    const message = messageOf(() =>
      read({ yaml: `backends:\n  - url: redis://a\n    password: ${password}` }),
    );
    expect(message).toMatch(/^quorum-lock\.yaml:3:\d+: password must be valid YAML/);
    expect(message).not.toContain("hunter2");
  },
);

test.for([
  "---\nprefix: a",
  "...\nprefix: a",
  "...\n---\nprefix: a",
  "---\n# nothing for this stage\n---\nprefix: a",
  "---\n...\n---\n---\nprefix: a",
  "--- null\n---\nprefix: a",
  "---\nprefix:a",
])("refuses a second document with content: %j", (rest) => {
  expect(messageOf(() => read({ yaml: `ttl: 5s\n${rest}` }))).toContain("must be one YAML document");
});

test("refuses an error in a document that has no content", () => {
  expect(messageOf(() => read({ yaml: "ttl: 5s\n--- !include" }))).toContain("2:5: the file must be written");
  expect(messageOf(() => read({ yaml: "%prefix a\n" }))).toContain("1:1: the file must be valid YAML");
});

test.for([
  "---\nttl: 5s\n---\n# the end",
  "%YAML 1.1\n---\nttl: 5s\n...\n",
  "---\n# nothing for this stage\n---\nttl: 5s\n---\n---\n",
])("reads the only document with content in %j", (yaml) => {
  expect(read({ yaml }).options).toEqual({ ttlMs: 5_000 });
});

test("a file of empty documents sets nothing", () => {
  expect(read({ yaml: "---\n# ttl: 5s\n---\n" })).toEqual(read({}));
});

const withPassword = (text: string): string =>
  `backends:\n  - url: redis://a\n    password: ${text}\n    name: a`;

test.for(["#x7", "&x7", "*x7", "@x7", "%x7", "[x7", "{x7", "[x7]", "{x7}", "]x7", ">x7", "x7:", '"\\q"'])(
  "advises quotes for the password %s, and they help",
  (password) => {
    const message = messageOf(() => read({ yaml: withPassword(password) }));
    expect(message).toContain("quotes");
    expect(message).not.toContain("x7");
    expect(read({ yaml: withPassword(`'${password}'`) }).backends[0]?.fields.password).toBe(password);
  },
);

test.for([
  "backends:\n  - memory:",
  "backends:\n  - noop:",
  "backends: [memory:]",
  "backends:\n  - memory:\n    name: a",
  "backends:\n  - url: memory:",
  "backends: [redis://${HOST}]",
  "backends: [{ url: redis://a, password: a,b }]",
  "label: #1",
])("advises quotes for %j", (yaml) => {
  expect(messageOf(() => read({ yaml }))).toContain("quotes");
});

test.for([
  ["backends:\n\t- redis://a", "not tabs"],
  ["backends:\n  - url: redis://a\n  \tname: a", "not tabs"],
  ["backends: [\n\tredis://a\n]", "not tabs"],
  ["backends:\n  - url: redis://a\n    memory: 5", 'unknown key "memory"'],
  ["retry:\n  count: 1\n delay: 1s", "as far as the other lines"],
  ["ttl:5s\nwait: 5s", "a colon and a space"],
  ["backends:\n  - redis:", 'unknown key "redis"'],
  ["prefix:\n# a comment", "remove it from the file"],
] as const)("advises no quotes for %j", ([yaml, cause]) => {
  const message = messageOf(() => read({ yaml }));
  expect(message).toContain(cause);
  expect(message).not.toContain("quote");
});

test.for(["ttl: 5s\n  wait: 5s", "label: a: b"])("names both causes of the error in %j", (yaml) => {
  expect(messageOf(() => read({ yaml }))).toMatch(/indentation.*quotes/);
});
