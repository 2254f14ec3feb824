/** Leaves a rule out of the source, so that a test can be seen to fail without it. */
import type { Plugin } from "vite";
import { applyEdit, type Edit } from "./edit.js";

/** `edits`: JSON, or undefined for the source as it stands. */
export function plantedRule(edits: string | undefined): Plugin {
  const planted = edits === undefined ? [] : (JSON.parse(edits) as readonly Edit[]);
  return {
    name: "planted rule",
    enforce: "pre",
    transform(source, id) {
      const here = planted.filter(({ file }) => id.endsWith(`${file}.ts`));
      if (here.length === 0) return undefined;
      return { code: here.reduce(applyEdit, source), map: null };
    },
  };
}
