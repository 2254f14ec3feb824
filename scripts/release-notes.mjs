/**
 * Prints what CHANGELOG.md says about a release. `node scripts/release-notes.mjs v1.2.3` fails unless that
 * version is ready.
 */
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

const root = fileURLToPath(new URL("..", import.meta.url));
const { version } = JSON.parse(readFileSync(`${root}package.json`, "utf8"));
const [, , tag] = process.argv;
if (tag !== `v${version}`) throw new Error(`the tag is ${tag}, but package.json has the version ${version}`);

const changelog = readFileSync(`${root}CHANGELOG.md`, "utf8").replaceAll("\r\n", "\n");
const [, ...sections] = changelog.split(/^## /m);
const section = sections.find((text) => text.startsWith(`${version} `) || text.startsWith(`${version}\n`));
if (section === undefined) throw new Error(`CHANGELOG.md has no section "## ${version}"`);
console.log(section.slice(section.indexOf("\n")).trim());
