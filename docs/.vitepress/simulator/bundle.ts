/**
 * The Vite plugin that brings the package's source into the browser. The source stays as it is, with two exceptions:
 * Node's modules are replaced by `node.ts`, and two rules get a switch, as `npm run sim:mutants` plants its bugs.
 */
import { fileURLToPath } from "node:url";
import type { Plugin } from "vite";
import { applyEdit } from "../../../test/planted/edit.ts";
import { SIMULATOR_EDITS } from "./edits.ts";

const ROOT = fileURLToPath(new URL("../../../", import.meta.url));
const NODE = fileURLToPath(new URL("node.ts", import.meta.url));

export function simulatorBundle(): Plugin {
  return {
    name: "quorum-lock-simulator",
    enforce: "pre",
    resolveId(source, importer) {
      const isOurs = importer?.startsWith(ROOT) === true && !importer.includes("node_modules");
      if (!isOurs) return undefined;
      if (source.startsWith("node:")) return NODE;
      // The clocks of a real process; every simulated one brings its own.
      return source.endsWith("/time/system.js") ? NODE : undefined;
    },
    transform(code, id) {
      const edits = SIMULATOR_EDITS.filter(({ file }) => id === `${ROOT}${file}.ts`);
      return edits.length === 0 ? undefined : edits.reduce(applyEdit, code);
    },
  };
}
