/**
 * A Vite plugin that bundles the package's source for the browser. It makes only two changes: `node.ts`
 * replaces Node's built-in modules, and two safety rules get an off switch, in the same way that
 * `npm run sim:mutants` plants bugs.
 */
import { fileURLToPath } from "node:url";
import type { Plugin } from "vite";
import { applyEdit } from "../../../test/mutants/edit.js";
import { SIMULATOR_EDITS } from "./edits.js";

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
      // The real process clocks aren't needed, because every simulated process has its own.
      return source.endsWith("/time/system.js") ? NODE : undefined;
    },
    transform(code, id) {
      if (id === `${ROOT}src/core/runtime/real-time.ts`)
        return `import process from "node:process";\n${code}`;

      const edits = SIMULATOR_EDITS.filter(({ file }) => id === `${ROOT}${file}.ts`);
      return edits.length === 0 ? undefined : edits.reduce(applyEdit, code);
    },
  };
}
