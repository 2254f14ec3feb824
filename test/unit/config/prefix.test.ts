import { expect, onTestFinished, test } from "vitest";
import { loadConfig, openLocker } from "../../../src/config/index.js";
import { messageOf, read, type Written } from "./sources.js";

const prefixesOf = (written: Written) => read(written).backends.map(({ fields }) => fields.prefix);

test("the prefix comes from code, a flag or the file, and applies to every backend", () => {
  const urls = ["redis://a", "etcd://b", "consul://c", "zookeeper://d", "memcached://e"];
  const inFile = { urls, yaml: "prefix: file" };
  const inFlag = { ...inFile, options: { prefix: "flag" } };
  expect(prefixesOf(inFile)).toEqual(urls.map(() => "file"));
  expect(prefixesOf(inFlag)).toEqual(urls.map(() => "flag"));
  expect(prefixesOf({ ...inFlag, code: { prefix: "code" } })).toEqual(urls.map(() => "code"));
});

test("a backend's own prefix wins, but the URLs of one kind must still agree", () => {
  const code = { prefix: "all" };
  expect(prefixesOf({ code, urls: ["redis://a?prefix=own", "etcd://b"] })).toEqual(["own", "all"]);
  expect(messageOf(() => read({ code, urls: ["redis://a?prefix=own", "redis://b"] }))).toContain(
    "the same prefix as the other",
  );
});

test.each([
  ["postgres://db/app", "table"],
  ["mysql://db/app", "table"],
  ["sqlite:/locks.db", "table"],
  ["mongodb://db", "collection"],
])("%s has no prefix, so the error names its %s", (url, instead) => {
  expect(messageOf(() => read({ options: { prefix: "staging" }, urls: ["redis://a", url] }))).toMatch(
    new RegExp(`^option --prefix must be omitted, because .* set its ${instead} instead`),
  );
  expect(prefixesOf({ urls: ["redis://a?prefix=staging", `${url}?${instead}=staging`] })).toHaveLength(2);
});

test("an invalid prefix is reported where it was set", async () => {
  await expect(loadConfig({ file: false, env: {}, backends: ["redis://a"], prefix: "a b" })).rejects.toThrow(
    /^option prefix must be 1 to 64 letters.*; got "a b"$/,
  );
});

test("lockers in memory only share their locks if they have the same prefix", async () => {
  const got: boolean[] = [];
  for (const prefix of ["production", "staging", "staging"]) {
    const locker = await openLocker({ file: false, env: {}, backends: ["memory:"], prefix });
    onTestFinished(async () => void (await locker.close()));
    const lease = await locker.tryAcquire("job");
    onTestFinished(async () => void (await lease?.release()));
    got.push(lease !== undefined);
  }
  expect(got).toEqual([true, true, false]);
});
