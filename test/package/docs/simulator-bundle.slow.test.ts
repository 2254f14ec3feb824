/** The site is only built nightly and for a release. This catches its most likely failure in seconds. */
import { fileURLToPath } from "node:url";
import { build, type Plugin } from "rolldown";
import { expect, test } from "vitest";
import { simulatorBundle } from "../../../docs/.vitepress/simulator/bundle.js";

test("the simulator has a browser substitute for everything that the library imports from Node", async () => {
  const { output } = await build({
    input: fileURLToPath(new URL("../../../docs/.vitepress/simulator/index.ts", import.meta.url)),
    platform: "browser",
    moduleTypes: { ".css": "empty" },
    plugins: [simulatorBundle() as Plugin],
    write: false,
  });
  const modules = output.flatMap((file) => (file.type === "chunk" ? file.moduleIds : []));
  expect(modules.filter((id) => id.includes("/src/core/locker/"))).not.toEqual([]);
});
