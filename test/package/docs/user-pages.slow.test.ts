/** Every page can be found, and every page that the source names exists. */
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { contents } from "../../../docs/.vitepress/contents.js";

const ROOT = fileURLToPath(new URL("../../..", import.meta.url));

const read = (file: string): string => readFileSync(`${ROOT}${file}`, "utf8");

test("the list of pages names every page", () => {
  const files = readdirSync(`${ROOT}docs`, { recursive: true, encoding: "utf8" })
    .filter((file) => file.endsWith(".md") && !/^(\.vitepress|api)\//.test(file))
    .sort();
  const listed = contents.filter(({ name }) => name !== "API").flatMap((section) => section.pages);
  expect(listed.map(({ file }) => file).sort()).toEqual(files);
});

test("every page that a comment or a message of the source names is there", () => {
  const sources = readdirSync(`${ROOT}src`, { recursive: true, encoding: "utf8" }).filter((file) =>
    file.endsWith(".ts"),
  );
  const named = sources.flatMap((file) =>
    [...read(`src/${file}`).matchAll(/\bdocs\/[\w/-]+\.md/g)].map(([page]) => page),
  );
  expect(named.length).toBeGreaterThan(9);
  expect(named.filter((page) => !existsSync(`${ROOT}${page}`))).toEqual([]);
});
