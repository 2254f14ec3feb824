/**
 * The package isn't on npm, and its site isn't deployed. The release checklist says when to delete this file.
 */
import { readdirSync, readFileSync, statSync } from "node:fs";
import { expect, test } from "vitest";
import { docsPages, root } from "./installed.js";

/** A runner or an installer, any options or other packages, and then our name instead of a path. */
const FETCHES_OUR_NAME =
  /\b(npx|pnpx|bunx|(npm|pnpm|yarn|bun|deno) (global )?(i|install|add|exec|x|dlx))( [^\s`&;|#(]+)*?[ =]quorum-lock(?![\w/-])|npm:quorum-lock/;

const FILES = [
  ...readdirSync(root).filter((file) => file.endsWith(".md")),
  ...docsPages(),
  ...["src", "examples", ".github/ISSUE_TEMPLATE"].flatMap((folder) =>
    readdirSync(root + folder, { recursive: true, encoding: "utf8" }).map((file) => `${folder}/${file}`),
  ),
].filter((file) => statSync(root + file).isFile());

test("no page, example or message fetches our name from a registry, where a stranger could own it", () => {
  expect(linesWith(FETCHES_OUR_NAME)).toEqual([]);
});

test("no page, example or message links to an online copy of the docs", () => {
  expect(linesWith(/quorum-lock\.github\.io|quorum-lock\/(blob|tree)\//)).toEqual([]);
});

test.each([
  "npx quorum-lock list",
  "npx -y -p ioredis --package=quorum-lock@latest",
  "npm install --global pg quorum-lock",
  "pnpm dlx quorum-lock",
])("`%s` counts as fetching our name", (command) => {
  expect(command).toMatch(FETCHES_OUR_NAME);
});

function linesWith(pattern: RegExp): readonly string[] {
  return FILES.flatMap((file) =>
    readFileSync(root + file, "utf8")
      .split("\n")
      .filter((line) => pattern.test(line))
      .map((line) => `${file}: ${line}`),
  );
}
