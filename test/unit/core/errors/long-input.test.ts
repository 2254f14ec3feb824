/** Outside input must not block the event loop, which would also cost the process its leases. */
import { expect, test } from "vitest";
import { consul } from "../../../../src/backends/consul.js";
import { memory } from "../../../../src/backends/memory.js";
import { explain } from "../../../../src/operator/cli/explain.js";
import { loadConfig } from "../../../../src/config/index.js";
import {
  BackendError,
  describeError,
  describeStack,
  formatValue,
} from "../../../../src/core/errors/errors.js";
import { tableParts } from "../../../../src/core/errors/validate.js";
import { createLocker } from "../../../../src/index.js";
import { checkKey } from "../../../../src/core/options/keys.js";

const LENGTH = 100_000;
/** At this length, a linear pattern takes milliseconds, and a quadratic one many seconds. */
const MAX_CPU_MS = 1_000;
/** Each starts a match of some pattern again and again, and never completes it. */
const UNITS = ["a.", "a://", " ", "\n", "/", "?", "@", "1", "ssl ", "pass=", "-- \n", ": /*", ": set '"];

const fromEnv = (env: Record<string, string>): unknown => loadConfig({ file: false, env });
const USES: Record<string, (text: string) => unknown> = {
  key: checkKey,
  label: (label) => createLocker({ backends: [memory()], label }),
  "option name": (name) => createLocker({ backends: [memory()], [name]: null }),
  "table name": (text) => tableParts("table", text),
  "Consul address": (text) => consul(`http://host/${text}`),
  URL: (text) => fromEnv({ QUORUM_LOCK_BACKENDS: `postgres://${text}` }),
  password: (text) => fromEnv({ QUORUM_LOCK_BACKENDS: "memory:", QUORUM_LOCK_BACKEND_1_PASSWORD: text }),
  duration: (text) => fromEnv({ QUORUM_LOCK_BACKENDS: "memory:", QUORUM_LOCK_TTL: text }),
  "server's error": (text) => new BackendError("BACKEND_REFUSED", { backend: "a", detail: `${text} ://` }),
  "application's error": (text) => [describeError(new Error(text)), describeStack(new Error(text))],
  "command's error": (text) => explain(new Error(text)),
};

test.for(Object.entries(USES))("a long %s takes linear time", async ([, use]) => {
  for (const unit of UNITS) {
    const text = `x${unit.repeat(LENGTH / unit.length)}x`;
    const before = process.cpuUsage();
    await Promise.resolve(text)
      .then(use)
      .catch((error: unknown) => expect(error).toHaveProperty("code", expect.stringMatching(/^INVALID_/)));
    expect(process.cpuUsage(before).user / 1_000, JSON.stringify(unit)).toBeLessThan(MAX_CPU_MS);
  }
});

test("a value that is too long to search for passwords isn't shown", () => {
  const url = `redis://user:${"secret".repeat(500)}@host`;
  expect(formatValue(url)).toBe(`a string of ${url.length} characters`);
  expect(describeError(new Error(`cannot reach ${url} today`))).toBe(
    `cannot reach *** (${url.length} characters) today`,
  );
});
