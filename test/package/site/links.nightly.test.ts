/** Every link of the built site leads to a page, and to its heading. */
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";
import manifest from "../../../package.json" with { type: "json" };
import { docsPages } from "../installed.js";
import { BASE, SITE } from "./serve-site.js";

/** Path without the base, such as `start` or `backends/` -> its HTML. */
const pages = new Map(
  readdirSync(SITE, { recursive: true, encoding: "utf8" })
    .filter((file) => file.endsWith(".html"))
    .map((file) => [file.replace(/(^|\/)index\.html$/, "$1").replace(/\.html$/, ""), read(file)]),
);

function read(file: string): string {
  return readFileSync(SITE + file, "utf8");
}

function valuesOf(attribute: string, html: string): readonly string[] {
  const found = [...html.matchAll(new RegExp(` ${attribute}="([^"]*)"`, "g"))];
  return found.map(([, value = ""]) => decodeURIComponent(value.replaceAll("&amp;", "&")));
}

test("no link is dead", () => {
  const anchors = new Map([...pages].map(([path, html]) => [path, new Set(valuesOf("id", html))]));
  const links = [...pages].flatMap(([from, html]) => valuesOf("href", html).map((link) => ({ from, link })));
  const own = links.filter(({ link }) => /^[/#]/.test(link));
  const dead = own.filter(({ from, link }) => {
    const [path = "", anchor = ""] = link.startsWith("#") ? [BASE + from, link.slice(1)] : link.split("#");
    if (!path.startsWith(BASE)) return true;
    const inside = path.slice(BASE.length);
    const ids = anchors.get(inside);
    // A world of the simulator is no heading.
    const isHeading = anchor !== "" && !anchor.startsWith("seed=");
    return ids === undefined ? !existsSync(SITE + inside) : isHeading && !ids.has(anchor);
  });
  expect(own.length).toBeGreaterThan(pages.size);
  expect(new Set(dead.map(({ from, link }) => `${from} -> ${link}`))).toEqual(new Set());
});

test("llms.txt has every page of docs/, as it was written, and says when to read it", () => {
  expect(read("llms.txt")).toMatch(/start\.md\): \w/);
  const links = [...read("llms.txt").matchAll(/\]\((\S+)\)/g)].map(([, url = ""]) => url);
  const files = links.map((url) => url.replace(manifest.homepage, ""));
  expect(files.map((file) => `docs/${file}`)).toEqual(expect.arrayContaining([...docsPages()]));
  expect(files.filter((file) => !existsSync(SITE + file))).toEqual([]);
});
