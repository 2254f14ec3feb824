/** The setting `retry`, and its alternative `wait`. */
import { expect, test } from "vitest";
import { loadConfig } from "../../../src/config/index.js";
import { messageOf, read, type Written } from "./sources.js";

const retry = { count: 3, delayMs: 1_000 };
const yaml = "retry: { count: 3, delay: 1s }";

test.for<[Written, object]>([
  [{ yaml }, { retry }],
  [{ yaml: "retry.count: 3" }, { retry: { count: 3 } }],
  [{ env: { QUORUM_LOCK_RETRY_COUNT: "3", QUORUM_LOCK_RETRY_DELAY: "1s" } }, { retry }],
  [{ code: { retry } }, { retry }],
  [{ yaml, options: { "retry.count": "5" } }, { retry: { ...retry, count: 5 } }],
  [{ yaml, env: { QUORUM_LOCK_WAIT: "2s" } }, { waitMs: 2_000 }],
  [{ yaml: "wait: 2s", code: { retry } }, { retry }],
])("%j gives the options %j", ([written, options]) => {
  expect(read(written).options).toEqual(options);
});

test.for<[Written, string]>([
  [
    { yaml: `wait: 2s\n${yaml}` },
    "1:7: wait must be omitted, because its alternative is set too (quorum-lock.yaml:2:17",
  ],
  [{ options: { wait: "2s", "retry.count": "1" } }, "option --wait must be omitted"],
  [{ code: { waitMs: 0, retry } }, "option waitMs must be omitted"],
  [{ options: { "retry.delay": "1s" } }, "option --retry-delay must be set together with a retry count"],
  [{ yaml: "retry: 3" }, "retry must be a map such as { count: 10, delay: 200ms }"],
  [{ yaml: "retry: { count: 3, delayMs: 200 }" }, "did you mean retry.delay?"],
  [{ yaml: "retryCount: 3" }, "did you mean retry.count?"],
])("refuses %j", ([written, message]) => {
  expect(messageOf(() => read(written))).toContain(message);
});

test("loadConfig passes retry on, and shows that it replaces the wait", async () => {
  const config = await loadConfig({ file: false, env: {}, backends: ["memory:"], retry });
  await config.close();
  expect(config.options.retry).toEqual(retry);
  expect(config.values).toContainEqual({ key: "wait", value: "none", source: "default", from: null });
});
