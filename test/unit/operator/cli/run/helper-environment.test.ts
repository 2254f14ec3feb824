import { expect, test } from "vitest";
import { helperEnvironment } from "../../../../../src/operator/cli/run/helper-environment.js";

const YARN = "--require /app/.pnp.cjs --experimental-loader file:///app/.pnp.loader.mjs";

test.each([
  ["--inspect --require dd-trace/init", undefined],
  [YARN, YARN],
  [`--inspect ${YARN} --require dd-trace/init`, YARN],
  ['--require "/my app/.pnp.cjs" --max-old-space-size=64', '--require "/my app/.pnp.cjs"'],
])("of NODE_OPTIONS=%s, a helper keeps %s", (given, kept) => {
  expect(helperEnvironment({ NODE_OPTIONS: given, TZ: "UTC" })).toEqual({ NODE_OPTIONS: kept, TZ: "UTC" });
});

test("a helper loads no extra certificates", () => {
  expect(helperEnvironment({ NODE_EXTRA_CA_CERTS: "/ca.pem", TZ: "UTC" })).toEqual({ TZ: "UTC" });
});
