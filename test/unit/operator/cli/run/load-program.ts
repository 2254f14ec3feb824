/** Loads the modules of `quorum-lock run` once for each simulated process, with that process's globals. */
import { readFileSync } from "node:fs";
import { posix } from "node:path";
import { fileURLToPath } from "node:url";
import { compileFunction } from "node:vm";
import ts from "typescript-6";
import { applyEdit, type Edit } from "../../../../mutants/edit.js";

/** What a simulated process sees in place of the real thing. */
export interface Surroundings {
  readonly globals: Readonly<Record<(typeof GLOBALS)[number], unknown>>;
  /** Replaces exports, by a name such as "node:fs" or "src/config/open". */
  readonly modules: Readonly<Record<string, object>>;
}

const GLOBALS = [
  "process",
  "performance",
  "setTimeout",
  "clearTimeout",
  "setInterval",
  "clearInterval",
  "setImmediate",
] as const;

/** These use the operating system. All processes share the other modules, such as the locker. */
const PER_PROCESS =
  /^src\/operator\/cli\/(run\/(?!queue-stderr|recorded-run|failed-run)|commands\/run$|open-locker$)/;
const ROOT = new URL("../../../../../", import.meta.url);
/** Vite doesn't load these modules, so it can't plant their bugs. */
const PLANTED = JSON.parse(process.env["QL_PLANTED"] ?? "[]") as readonly Edit[];

const compiled = new Map<string, Function>();
const shared = new Map<string, object>();

/**
 * `entry` is a path from the project root, without the extension. The result runs that module, and returns
 * its exports.
 */
export async function loadProgram(entry: string): Promise<(around: Surroundings) => object> {
  await prepare(entry);

  return ({ globals, modules }) => {
    const loaded = new Map<string, object>();
    const load = (name: string): object => {
      const known = loaded.get(name);
      if (known !== undefined) return known;

      const exports = { ...shared.get(name), ...modules[name] };
      loaded.set(name, exports);
      const require = (specifier: string): object => load(resolve(specifier, name));
      compiled.get(name)?.(exports, require, ...GLOBALS.map((each) => globals[each]));
      return exports;
    };
    return load(entry);
  };
}

async function prepare(name: string): Promise<void> {
  if (compiled.has(name) || shared.has(name)) return;
  const url = new URL(`${name}.ts`, ROOT);
  if (!PER_PROCESS.test(name)) {
    shared.set(name, (await import(name.startsWith("node:") ? name : fileURLToPath(url))) as object);
    return;
  }

  const source = PLANTED.filter(({ file }) => file === name)
    .reduce(applyEdit, readFileSync(url, "utf8"))
    .replaceAll("import.meta.url", JSON.stringify(url.href));
  const compilerOptions = { target: ts.ScriptTarget.ES2023, module: ts.ModuleKind.CommonJS };
  const code = ts.transpileModule(source, { compilerOptions }).outputText;
  compiled.set(name, compileFunction(code, ["exports", "require", ...GLOBALS], { filename: name }));
  for (const [, specifier = ""] of code.matchAll(/require\("(.+?)"\)/g))
    await prepare(resolve(specifier, name));
}

function resolve(specifier: string, from: string): string {
  return specifier.startsWith(".") ? posix.join(from, "..", specifier.replace(/\.js$/, "")) : specifier;
}
