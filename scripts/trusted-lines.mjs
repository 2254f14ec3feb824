/** The tables of docs/internals/auditing.md, each with its head, and with the lines of code that it lists. */
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path/posix";
import { fileURLToPath } from "node:url";
import { runnerImport } from "vite";
import { adapterNames } from "./adapter-samples.mjs";

const GUARD_NAMES = ["postgres", "mysql", "mongodb", "redis", "http", "memory"];
/** Coarse, so that few edits change the page. */
const ROUNDING = 100;

const lists = fileURLToPath(new URL("../test/support/trusted-files.ts", import.meta.url));
const { ADAPTERS, CORE, FEATURES, FILES, GUARDS, listsOf, SRC, UNTRUSTED } = (await runnerImport(lists))
  .module;
const read = (file) => readFileSync(new URL(file, SRC), "utf8");
const coreFiles = CORE.flatMap(({ files }) => filesIn(files));

export function coreRows() {
  return [
    ["folders", "lines", "what they must do"],
    ...CORE.map(({ files, duty }) => [linksTo(files), linesIn(filesIn(files)), duty]),
    ["**the whole core**", `**${linesIn(coreFiles)}**`, ""],
  ];
}

export function adapterRows() {
  const rows = adapterNames()
    .filter((kind) => FILES.some((file) => file.startsWith(`backends/${kind}/`)))
    .map((kind) => {
      const files = filesOfAdapter(kind);
      const own = files.filter((file) => file.startsWith(`backends/${kind}`));
      const shared = files.filter((file) => !own.includes(file));
      return [linkTo(`backends/${kind}`), ...[own, shared, [...files, ...coreFiles]].map(linesIn)];
    });
  return [["adapter", "own lines", "shared lines", "with the core"], ...rows];
}

export function guardRows() {
  const rows = GUARD_NAMES.map((name) => {
    const files = withImports(`guard/${name}.ts`, filesIn(GUARDS));
    return [`[\`guard/${name}.ts\`](../../src/guard/${name}.ts)`, linesIn(files)];
  });
  return [["guard", "lines, with its helpers"], ...rows];
}

export function featureRows() {
  const rows = FEATURES.map(({ name, files, duty }) => {
    const [mainFolder] = Object.keys(files);
    return [name, linkTo(mainFolder), linesIn(filesIn(files)), duty];
  });
  return [["feature", "mostly in", "lines", "what it must do"], ...rows];
}

export function untrustedRows() {
  return [["code", "the worst that a bug can do"], ...UNTRUSTED.map(({ name, worst }) => [name, worst])];
}

function filesIn(list) {
  return FILES.filter((file) => listsOf(file).includes(list));
}

/**
 * The trusted files that all of its users depend on, with the Lua scripts instead of the module that is
 * generated from them.
 */
function filesOfAdapter(kind) {
  const modules = FILES.filter((file) => file.startsWith("backends/") && !file.endsWith("/lua.ts"));
  const scripts = modules.filter((file) => file.startsWith(`backends/${kind}/`) && file.endsWith(".lua"));
  const files = [...withImports(`backends/${kind}.ts`, modules), ...scripts];
  return files.filter((file) => listsOf(file).includes(ADAPTERS));
}

/** Follows imports, as long as they lead to one of the candidates. */
function withImports(entry, candidates) {
  const files = new Set([entry]);
  for (const file of files) {
    for (const [, path] of read(file).matchAll(/from "(\.[^"]*)\.js"/g)) {
      const imported = join(dirname(file), `${path}.ts`);
      if (candidates.includes(imported)) files.add(imported);
    }
  }
  return [...files];
}

function linesIn(files) {
  const lines = files.flatMap((file) => read(file).split("\n"));
  const code = lines.filter((line) => !/^\s*($|\/[/*]|\*|--)/.test(line));
  return (Math.round(code.length / ROUNDING) * ROUNDING).toLocaleString("en-US");
}

function linksTo(list) {
  return Object.keys(list).map(linkTo).join(", ");
}

function linkTo(folder) {
  return `[\`${folder}/\`](../../src/${folder})`;
}
