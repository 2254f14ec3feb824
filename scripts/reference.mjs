/**
 * Generates the API reference in docs/api/ from doc comments, one page per entry point. The pages aren't
 * committed.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { register } from "node:module";
import { fileURLToPath } from "node:url";

// TypeDoc needs the compiler's API, which TypeScript 7 does not have.
const resolve = `export const resolve = (name, context, next) =>
  next(name === "typescript" ? "typescript-6" : name, context);`;
register(`data:text/javascript,${encodeURIComponent(resolve)}`);
const { Application, Comment, CommentTag, Converter, ReflectionKind } = await import("typedoc");

const MAIN = "quorum-lock";
/** What every user needs. The index and the main page both open with these, in this order. */
const ESSENTIALS = ["createLocker", "Locker", "Lease"];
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

const app = await Application.bootstrapWithPlugins({
  entryPoints,
  tsconfig: `${root}tsconfig.build.json`,
  plugin: ["typedoc-plugin-markdown"],
  outputs: [{ name: "markdown", path: `${root}docs/api` }],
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
  entryFileName: "index",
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
    const text = about.replaceAll(/\n \*/g, "\n").trim();
    // TypeDoc would treat it as the first export's comment.
    for (const child of entry.children) if (textOf(child) === text) delete child.comment;
    entry.comment = new Comment([{ kind: "text", text }]);
    if (entry.name === MAIN) for (const child of entry.children) assignSection(child);
  }
  // An error class has three members of its own and inherits twenty.
  for (const member of project.getReflectionsByKind(ReflectionKind.ClassMember)) {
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
writeFileSync(`${root}docs/api/index.md`, indexPage());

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

/** Otherwise the operator methods that `Locker` inherits would be listed between `acquire` and `withLock`. */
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

Most applications need only these three, all exported by \`${MAIN}\`:

${essentialLines.join("\n")}

## Entry points

| Import from | Contents |
| --- | --- |
${entryLines.join("\n")}
`;
}
