/**
 * What a page gets between `<!-- include: examples/FILE -->` and `<!-- end -->`: the file, as a code block.
 * With `FILE#NAME`, it only gets the lines between `// #region NAME` and `// #endregion`. Several regions may
 * have the same name. SQL and YAML files use their own comment signs.
 */
import { readFileSync } from "node:fs";
import { extname } from "node:path";

const LANGUAGES = { ".mjs": "js", ".mts": "ts" };
const REGION = /^ *(?:\/\/|--|#) #region (\S+)\n([\s\S]*?)^ *(?:\/\/|--|#) #endregion\n/gm;

export function listing(name) {
  const [file, region] = name.split("#");
  const text = readFileSync(new URL(`../${file}`, import.meta.url), "utf8").replaceAll("\r\n", "\n");
  const code = region === undefined ? text.replaceAll(REGION, "$2") : regionsOf(text, region).join("\n");
  if (code === "") throw new Error(`${name} is empty, or there is no such region`);

  const extension = extname(file);
  return `\`\`\`${LANGUAGES[extension] ?? extension.slice(1)}\n${code.trimEnd()}\n\`\`\``;
}

function regionsOf(text, name) {
  return [...text.matchAll(REGION)].filter(([, found]) => found === name).map(([, , code]) => dedent(code));
}

function dedent(code) {
  const [indent] = /^ */.exec(code);
  return code.replaceAll(new RegExp(`^${indent}`, "gm"), "");
}
