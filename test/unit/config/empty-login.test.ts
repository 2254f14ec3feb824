/** One configuration serves all stages, even if only some of their servers have a login. */
import { expect, test } from "vitest";
import { consul } from "../../../src/backends/consul.js";
import { messageOf, read, type Written } from "./sources.js";

const fieldsOf = (written: Written): object | undefined => read(written).backends[0]?.fields;
const inFile = (url: string, line: string): string => `backends:\n  - url: ${url}\n    ${line}`;

const SERVERS = ["redis", "postgres", "mysql", "mongodb", "etcd", "consul", "zookeeper", "memcached"];

test.for([...SERVERS.map((kind) => `${kind}://a${kind === "mysql" ? "/d" : ""}`), "sqlite:/locks.db"])(
  "an empty user or password counts as not given for %s",
  (url) => {
    const without = fieldsOf({ urls: [url] });
    for (const field of ["user", "password", "sentinelUser", "sentinelPassword"]) {
      for (const empty of ['""', "", "${UNSET:-}", "${EMPTY}", '"" # none here'])
        expect(fieldsOf({ yaml: inFile(url, `${field}: ${empty}`), env: { EMPTY: "" } })).toEqual(without);
      expect(fieldsOf({ code: { backends: [{ url, [field]: "" }] } })).toEqual(without);
    }
  },
);

test.for(["redis://a", "postgres://a/d", "mysql://a/d", "mongodb://a/", "etcd://a"])(
  "so does an empty parameter of %s",
  (url) => {
    expect(read({ urls: [`${url}?user=&password=`] }).backends).toEqual(read({ urls: [url] }).backends);
  },
);

test.for<Written>([
  { yaml: inFile("redis://:pw@a", 'password: ""') },
  { urls: ["redis://:pw@a?password="] },
  { code: { backends: [{ url: "redis://a", password: "" }] }, env: { QUORUM_LOCK_BACKEND_1_PASSWORD: "pw" } },
])("an empty password neither hides another one, nor conflicts with it: %j", (written) => {
  expect(fieldsOf(written)).toEqual({ password: "pw" });
});

test("other properties must not be empty, because their default may select other locks", () => {
  expect(messageOf(() => read({ yaml: inFile("redis://a", 'prefix: ""') }))).toContain("must be non-empty");
});

test("the Consul adapter takes an empty token", () => {
  expect(consul("http://127.0.0.1:8500", { token: "" }).kind).toBe("consul");
});
