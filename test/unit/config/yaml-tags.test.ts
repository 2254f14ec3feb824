/** A tag asks for something that we don't do, so skipping it would silently change a value. */
import { expect, test } from "vitest";
import { messageOf, read } from "./sources.js";

test.for([
  ["a value", "ttl: 5s\nprefix: !env STAGE", "!env", "2:9"],
  ["a quoted value", 'prefix: !stage "a"', "!stage", "1:9"],
  ["a block of text", "prefix: !stage |\n  a", "!stage", "1:9"],
  ["a key", "ttl: 5s\n!stage prefix: a", "!stage", "2:1"],
  ["a list", "backends: !extend # so!\n  - redis://a", "!extend", "1:11"],
  ["an item", "backends:\n  - redis://a\n  - !lookup B", "!lookup", "3:5"],
  ["a map", "retry: !override\n  !!str count: 1", "!override", "1:8"],
  ["the whole file", "--- !settings\nttl: 5s", "!settings", "1:5"],
  ["a template", "x-stage: &stage !env STAGE\nprefix: *stage", "!env", "1:17"],
  ["a value after known tags", "retry: ! { count: !!int 1 }\nprefix: !stage a", "!stage", "2:9"],
  ["a value, without a name", "prefix: ! a", "!", "1:9"],
  ["a value, in full", "prefix: !<tag:example.com,2000:x> a", "!<tag:example.com,2000:x>", "1:9"],
  ["a value, redefined", "%TAG !! tag:example.com,2000:\n---\nprefix: !!str a", "!!str", "3:9"],
  ["base64", "ttl: !!binary M3M=", "!!binary", "1:6"],
  ["null", "prefix: !!null null", "!!null", "1:9"],
  ["a set", "retry: !!set { count: 1 }", "!!set", "1:8"],
  ["the wrong kind of node", "backends: !!str [redis://a]", "!!str", "1:11"],
] as const)("refuses a tag on %s", ([, yaml, tag, place]) => {
  const message = messageOf(() => read({ yaml }));
  expect(message).toContain(`quorum-lock.yaml:${place}:`);
  expect(message).toContain(`got the tag "${tag}"`);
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
