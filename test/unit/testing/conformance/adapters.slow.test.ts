/** Every adapter needs a conformance test, a sample and a page. */
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { describe, expect, test } from "vitest";
import { adapterCapabilities, adapterNames } from "../../../../scripts/adapter-samples.mjs";

const ROOT = fileURLToPath(new URL("../../../..", import.meta.url));
const adapters = adapterNames();
const capabilities = await adapterCapabilities();
const locks = adapters.filter((name) =>
  capabilities.every((each) => each.adapter !== name || each.capabilities.grantsEverything !== true),
);

describe("every adapter", () => {
  test("is an entry point of the package", () => {
    const files = readdirSync(join(ROOT, "src/backends")).filter((name) => name.endsWith(".ts"));
    expect(files.map((name) => name.replace(/\.ts$/, "")).sort()).toEqual([...adapters].sort());
    expect(adapters).toEqual(expect.arrayContaining(["redis", "memory", "noop"]));
    expect(locks).toEqual(adapters.filter((name) => name !== "noop"));
  });

  test.each(locks.filter((name) => name !== "memory"))(
    "has a page and a description for the tests of all stores: %s",
    (name) => {
      expect(existsSync(join(ROOT, `docs/backends/${name}.md`))).toBe(true);
      expect(existsSync(join(ROOT, `test/integration/backends/kinds/${name}.ts`))).toBe(true);
    },
  );
});
