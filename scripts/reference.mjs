/**
 * Generates the API reference in docs/api/ from the docstrings, one page per entry point. With `--check`, it
 * fails if the committed pages are out of date.
 */
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { register } from "node:module";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { isDeepStrictEqual } from "node:util";

// TypeDoc needs the compiler's API, which TypeScript 7 does not have.
const resolve = `export const resolve = (name, context, next) =>
  next(name === "typescript" ? "typescript-6" : name, context);`;
register(`data:text/javascript,${encodeURIComponent(resolve)}`);
const { Application, Comment, CommentTag, Converter, ReflectionKind } = await import("typedoc");

const MAIN = "quorum-lock";
/** What every user needs. The index and the main page both open with these, in this order. */
const ESSENTIALS = ["createLocker", "Locker", "WithLockOptions", "Lease"];
const FIRST_SECTION = "Essentials";
/**
 * The other sections of the main page, each with the source files whose exports it lists. The first match
 * counts.
 */
const SECTIONS = {
  Options: /^src\/core\/options\//,
  "Semaphores, leader election and other locks": /^src\/core\/recipes\//,
  "Fencing guards": /^src\/guard\//,
  Errors: /^src\/core\/errors/,
  "Results, status and events": /^src\/core\/(api|locker)\//,
  Administration: /^src\/core\/admin\//,
  "Backend and protocol types": /^src\//,
};
const KINDS = ["Functions", "Variables", "Interfaces", "Type Aliases", "Classes"];

const root = fileURLToPath(new URL("..", import.meta.url));
const { exports } = JSON.parse(readFileSync(`${root}package.json`, "utf8"));
const entryPoints = Object.values(exports).flatMap(({ default: built }) =>
  built === undefined ? [] : [built.replace("./dist/lib/", `${root}src/`).replace(/js$/, "ts")],
);

const scratch = mkdtempSync(join(tmpdir(), "quorum-lock-api-"));
const app = await Application.bootstrapWithPlugins({
  entryPoints,
  tsconfig: `${root}tsconfig.build.json`,
  plugin: ["typedoc-plugin-markdown"],
  outputs: [{ name: "markdown", path: scratch }],
  router: "module",
  readme: "none",
  logLevel: "Warn",
  skipErrorChecking: true,
  disableSources: true,
  excludeExternals: true,
  kindSortOrder: ["Function", "Variable", "Interface", "TypeAlias", "Class"],
  groupOrder: [FIRST_SECTION, ...Object.keys(SECTIONS), ...KINDS, "Properties", "Accessors", "Methods"],
  hidePageHeader: true,
  hideBreadcrumbs: true,
  useCodeBlocks: true,
  // A function and its type can have names that differ only in case, and would then share an anchor.
  useHTMLAnchors: true,
  entryFileName: "README",
  expandParameters: true,
  expandObjects: true,
  sort: ["kind", "source-order"],
  sortEntryPoints: false,
  tableColumnSettings: { hideModifiers: true, hideInherited: true, hideOverrides: true },
  pageTitleTemplates: {
    module: ({ name }) => importPathOf(name),
  },
  parametersFormat: "table",
  interfacePropertiesFormat: "table",
  classPropertiesFormat: "table",
  propertyMembersFormat: "table",
  typeDeclarationFormat: "table",
});
app.converter.on(Converter.EVENT_RESOLVE_BEGIN, ({ project }) => {
  for (const [i, entry] of project.children.entries()) {
    // Use the name that users import.
    entry.name = entry.name.replace(/^(backends|core|integrations|operator)\//, "").replace(/^index$/, MAIN);
    const [, about] = /^\/\*\*([\s\S]*?)\*\//.exec(readFileSync(entryPoints[i], "utf8"));
    const text = about.replaceAll(/\n \* ?/g, "\n").trim();
    // TypeDoc would treat it as the first export's comment.
    for (const child of entry.children) if (textOf(child) === text) delete child.comment;
    entry.comment = new Comment([{ kind: "text", text }]);
    if (entry.name === MAIN) for (const child of entry.children) assignSection(child);
  }
  // An error class has three members of its own and inherits twenty.
  for (const member of project.getReflectionsByKind(ReflectionKind.ClassMember)) {
    if (member.parent.kind !== ReflectionKind.Class) continue;
    if (member.inheritedFrom !== undefined || member.kind === ReflectionKind.Constructor) {
      project.removeReflection(member);
    }
  }
});

const project = await app.convert();
const main = project.getChildByName([MAIN]);
const essentials = ESSENTIALS.map((name) => {
  const found = main.getChildByName([name]);
  if (found === undefined) throw new Error(`${MAIN} does not export ${name}`);
  return found;
});
main.groups.find(({ title }) => title === FIRST_SECTION).children = essentials;
for (const essential of essentials) listOwnMembersFirst(essential);
await app.generateOutputs(project);
const pages = new Map(
  [...pagesIn(scratch)].map(([name, text]) => [name, withLinks(withoutBoilerplate(text), name)]),
);
pages.set("README.md", indexPage());
rmSync(scratch, { recursive: true });

if (process.argv.includes("--check")) checkPages();
else writePages();

function pagesIn(folder) {
  const names = readdirSync(folder, { recursive: true, encoding: "utf8" }).filter((name) =>
    name.endsWith(".md"),
  );
  return new Map(
    names.map((name) => [name, readFileSync(join(folder, name), "utf8").replaceAll("\r\n", "\n")]),
  );
}

function checkPages() {
  if (isDeepStrictEqual(pagesIn(`${root}docs/api`), pages)) return;
  console.error("docs/api is not up to date: run npm run docs");
  process.exitCode = 1;
}

function writePages() {
  rmSync(`${root}docs/api`, { recursive: true, force: true });
  for (const [name, text] of pages) {
    const file = join(root, "docs/api", name);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, text);
  }
}

/**
 * TypeDoc repeats each signature under the headings "Parameters" and "Returns". Our docstrings describe those
 * in their text, so only the links to the types are worth keeping.
 */
function withoutBoilerplate(page) {
  const repetitions = /(?:^#+ (?:Type Parameters|Parameters|Returns)\n\n(?:.+\n)+\n?)+/gm;
  const linksIn = (text) => {
    const links = new Set(
      text.match(/\[`\w+`\]\([^)]+\)/g)?.filter((link) => !link.includes("type-parameter")),
    );
    return links.size === 0 ? "" : `Types: ${[...links].join(", ")}.\n\n`;
  };
  return page
    .replaceAll(repetitions, linksIn)
    .replaceAll(/^#+ (?:Extends|Extended by|Inherited from|Overrides)\n\n(?:.+\n)+\n?/gm, "")
    .replaceAll(/ \*\*Example\*\* `.*` (?=\|$)/gm, " ") // code is unreadable in a table's cell
    .replaceAll(/^#+ Call Signature\n\n/gm, "")
    .replaceAll(/^#+ (Examples?|Throws)$/gm, "**$1:**");
}

/** A docstring names a guide by its path, because an editor couldn't follow a relative link. */
function withLinks(page, name) {
  const up = "../".repeat(name.split("/").length);
  return page.replaceAll(/`?\bdocs\/((?!internals)[\w/-]+\.md(?:#[\w-]+)?)`?/g, `[$1](${up}$1)`);
}

function textOf({ comment }) {
  return Comment.combineDisplayParts(comment?.summary);
}

function importPathOf(name) {
  return name === MAIN ? MAIN : `${MAIN}/${name}`;
}

/** Does the job of a `@group` tag, which would be easy to omit on a new export. */
function assignSection(child) {
  const { packagePath } = child.project.getSymbolIdFromReflection(child);
  const section = ESSENTIALS.includes(child.name)
    ? FIRST_SECTION
    : Object.keys(SECTIONS).find((title) => SECTIONS[title].test(packagePath));
  child.comment ??= new Comment();
  child.comment.blockTags.push(new CommentTag("@group", [{ kind: "text", text: section }]));
}

/** Otherwise the other kinds of lock, which `Locker` inherits, would be listed before `withLock`. */
function listOwnMembersFirst({ groups = [] }) {
  const rankOf = (member) => (member.inheritedFrom === undefined ? 0 : 1);
  for (const { children } of groups) children.sort((a, b) => rankOf(a) - rankOf(b));
}

/** Replaces TypeDoc's index, an alphabetical list in which the main entry point is hard to find. */
function indexPage() {
  const summaryOf = (reflection) => {
    const text = textOf(reflection.signatures?.[0] ?? reflection).replaceAll(/\s+/g, " ");
    return text.split(/(?<=\.) (?=[A-Z`])/)[0];
  };
  const essentialLines = essentials.map(
    (each) => `- [\`${each.name}\`](${MAIN}.md#${each.name.toLowerCase()}): ${summaryOf(each)}`,
  );
  const entryLines = [main, ...project.children.filter((entry) => entry !== main)].map(
    (entry) => `| [\`${importPathOf(entry.name)}\`](${entry.name}.md) | ${summaryOf(entry)} |`,
  );
  return `# API reference

These pages are generated from the docstrings, which your editor shows too. Most applications need only these:

- [\`openLocker\`](config.md#openlocker): Opens a locker from URLs, environment variables or a file.
${essentialLines.join("\n")}

## Entry points

| Import from | Contents |
| --- | --- |
${entryLines.join("\n")}
`;
}
