/** Lists in which backends of one kind have different namespaces. */
import { expect, test } from "vitest";
import { readEnvironment } from "../../../src/config/environment.js";
import { readConfig } from "../../../src/config/read-config.js";

const read = (list: string, variables: Readonly<Record<string, string>> = {}): number =>
  readConfig([readEnvironment({ QUORUM_LOCK_BACKENDS: list, ...variables })]).backends.length;

test.for([
  ["redis", "prefix"],
  ["redis", "keyPrefix"],
  ["etcd", "prefix"],
  ["memcached", "prefix"],
  ["consul", "prefix"],
  ["zookeeper", "prefix"],
  ["postgres", "table"],
  ["mysql", "table"],
  ["mongodb", "database"],
  ["mongodb", "collection"],
] as const)("a %s list is rejected unless its %s is in every URL", ([scheme, field]) => {
  const urls = ["a", "b", "c"].map((host) => `${scheme}://${host}${scheme === "mysql" ? "/app" : ""}`);
  const rule = `configured with the same ${field} as the other ${scheme} backends`;
  expect(() => read(`${urls.join(",")}?${field}=shop`)).toThrow(rule);
  expect(() => read(urls.join(",").replace(",", `?${field}=shop,`))).toThrow(rule);
  expect(read(urls.map((url) => `${url}?${field}=shop`).join(","))).toBe(3);
});

test("the error names the variable, both values and their backends, but no password", () => {
  expect(() => read("redis://:secret@a,rediss://:secret@b?prefix=shop")).toThrow(
    expect.objectContaining({
      code: "INVALID_CONFIG",
      message: expect.stringMatching(
        /QUORUM_LOCK_BACKENDS.*"ql" for redis:\/\/a:?\d*, but "shop" for rediss:\/\/b:?\d*$/,
      ),
    }),
  );
});

test("prefixes may only differ if each backend has its own outside the URL", () => {
  const [first, second] = [{ QUORUM_LOCK_BACKEND_1_PREFIX: "x" }, { QUORUM_LOCK_BACKEND_2_PREFIX: "y" }];
  expect(() => read("redis://a?prefix=x,redis://b?prefix=y")).toThrow("the same prefix");
  expect(() => read("redis://a,redis://b", second)).toThrow("the same prefix");
  expect(read("redis://a,redis://b", { ...first, ...second })).toBe(2);
});

test.for([
  "redis://a,redis://b?prefix=ql",
  "redis://a?prefix=shop,etcd://b",
  "redis://a/1,redis://b/2",
  "postgres://a/app,postgres://b/orders",
  "postgres://a/app?table=x,postgres://b/app?table=y",
])("%s is accepted", (list) => {
  expect(read(list)).toBe(2);
});
