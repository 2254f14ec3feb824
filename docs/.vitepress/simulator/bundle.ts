/**
 * A Vite plugin that bundles the package's source for the browser. It makes only three changes: `node.ts` replaces
 * Node's built-in modules, features that the simulator never calls are omitted or loaded late, and two safety rules get an off
 * switch, in the same way that `npm run sim:mutants` plants bugs.
 */
import { fileURLToPath } from "node:url";
import type { Plugin } from "vite";
import { applyEdit } from "../../../test/planted/edit.ts";
import { SIMULATOR_EDITS } from "./edits.ts";

const ROOT = fileURLToPath(new URL("../../../", import.meta.url));
const NODE = fileURLToPath(new URL("node.ts", import.meta.url));
const LAZY_RUN_ONCE = fileURLToPath(new URL("lazy-run-once.ts", import.meta.url));
const BUFFER = "const Buffer = { byteLength: (text) => new TextEncoder().encode(text).length };";
/** Methods of the locker refer to these modules, so the bundler can't tell that they are unused. */
const UNUSED = [
  /\/src\/(jobs\/)?admin\/[\w-]+\.ts$/,
  /\/src\/recipes\/(leader|read-write|semaphore|several-keys)\.ts$/,
  /\/src\/jobs\/(run\/cron|schedule\/(schedule|schedule-options|server-probe|job-poll))\.ts$/,
  /\/src\/locker\/hold\/(detached-lock|renewal-worker)\.ts$/,
];
/** These are called, but have nothing to do here: the simulator has no operator, and no errors from a database driver. */
const STAND_INS = new Map([
  [`${ROOT}src/api/locker-admin.ts`, "export class LockerAdmin {}"],
  [`${ROOT}src/errors/quoted-inputs.ts`, "export const withoutQuotedInputs = (text) => text;"],
]);

export function simulatorBundle(): Plugin {
  return {
    name: "quorum-lock-simulator",
    enforce: "pre",
    resolveId(source, importer) {
      const isOurs = importer?.startsWith(ROOT) === true && !importer.includes("node_modules");
      if (!isOurs) return undefined;
      if (source.startsWith("node:")) return NODE;
      if (source.endsWith("/run/run-once.js") && importer !== LAZY_RUN_ONCE) return LAZY_RUN_ONCE;
      // The real process clocks aren't needed, because every simulated process has its own.
      return source.endsWith("/time/system.js") ? NODE : undefined;
    },
    transform(code, id) {
      if (STAND_INS.has(id)) return STAND_INS.get(id);
      if (UNUSED.some((pattern) => pattern.test(id))) return withoutImplementation(code);
      if (id === `${ROOT}src/store/batcher.ts`) return `import process from "node:process";\n${code}`;
      if (id === `${ROOT}src/jobs/records/job-store.ts`) return `${BUFFER}\n${code}`;

      const edits = SIMULATOR_EDITS.filter(({ file }) => id === `${ROOT}${file}.ts`);
      return edits.length === 0 ? undefined : edits.reduce(applyEdit, code);
    },
  };
}

/** A module with the same exports, each of which throws if it is called. */
function withoutImplementation(code: string): string {
  const exported = code.matchAll(/^export (?:async )?(?:function\*?|class|const) (\w+)/gm);
  const aliases = [...exported].map(([, name]) => `omitted as ${name}`);
  return `function omitted() { throw new Error("not available in the simulator"); }\nexport { ${aliases.join(", ")} };`;
}
