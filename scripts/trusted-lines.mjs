/** Counts the code that docs/internals/auditing.md asks the reader of each setup to trust. */
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path/posix";
import { fileURLToPath } from "node:url";
import { runnerImport } from "vite";

const SETUPS = {
  PostgreSQL: ["postgres"],
  "MySQL or MariaDB": ["mysql"],
  Redis: ["redis"],
  etcd: ["etcd"],
  memcached: ["memcached"],
  "Redis, etcd and memcached": ["redis", "etcd", "memcached"],
};
/** Coarse, so that few edits change the page. */
const ROUNDING = 500;

const tools = fileURLToPath(new URL("../test/tools/trusted-files.ts", import.meta.url));
const { FILES, isTrusted, linksIn, section, SRC } = (await runnerImport(tools)).module;
const read = (file) => readFileSync(new URL(file, SRC), "utf8");

export function trustedLineRows() {
  return Object.entries(SETUPS).map(([name, kinds]) => {
    const locks = [...[1, 2, 3, 4].flatMap(filesOfPart), ...kinds.flatMap(filesOfAdapter)];
    const guarded = [...locks, ...withImports("guard/postgres.ts"), "core/errors/validate.ts"];
    return [name, ...[locks, guarded].map(linesIn)];
  });
}

function filesOfPart(number) {
  const links = linksIn(section("Trusted files").split(/^### /m)[number]);
  return FILES.filter(
    (file) => isTrusted(file) && links.some(({ path }) => `${file}/`.startsWith(`${path}/`)),
  );
}

/** With the Lua scripts instead of the module that is generated from them. */
function filesOfAdapter(kind) {
  const scripts = FILES.filter((file) => file.startsWith(`backends/${kind}/`) && file.endsWith(".lua"));
  return [...withImports(`backends/${kind}.ts`).filter((file) => !file.endsWith("/lua.ts")), ...scripts];
}

/** Follows imports within the file's folder. */
function withImports(entry) {
  const files = new Set([entry]);
  for (const file of files) {
    for (const [, path] of read(file).matchAll(/from "(\.[^"]*)\.js"/g)) {
      const imported = join(dirname(file), `${path}.ts`);
      if (imported.startsWith(`${dirname(entry)}/`)) files.add(imported);
    }
  }
  return [...files];
}

function linesIn(files) {
  const lines = [...new Set(files)].flatMap((file) => read(file).split("\n"));
  const code = lines.filter((line) => !/^\s*($|\/[/*]|\*|--)/.test(line));
  return (Math.round(code.length / ROUNDING) * ROUNDING).toLocaleString("en-US");
}
