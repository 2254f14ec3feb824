import type { Plugin } from "vitest/config";
import extras from "../../extras/package.json" with { type: "json" };

/** `npm test` must work without the extras, even though CI has installed them. */
export const WITHOUT_EXTRAS: Plugin = {
  name: "without extras",
  enforce: "pre",
  resolveId(id) {
    if (Object.keys(extras.devDependencies).some((name) => `${id}/`.startsWith(`${name}/`)))
      throw new Error(`npm ci doesn't install ${id}, so a test that imports it can't be part of npm test`);
  },
};
