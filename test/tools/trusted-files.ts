/** Reads from `docs/internals/auditing.md` which source files are trusted. */
import { readdirSync, readFileSync } from "node:fs";

export const SRC = new URL("../../src/", import.meta.url);
export const PAGE = readFileSync(new URL("../docs/internals/auditing.md", SRC), "utf8");
/** Relative to src/. */
export const FILES = readdirSync(SRC, { recursive: true, encoding: "utf8" }).filter((name) =>
  /\.(ts|lua)$/.test(name),
);

export function section(title: string): string {
  return PAGE.split(/^## /m).find((text) => text.startsWith(title)) ?? "";
}

/** Each link into src/ whose text is code: a function, a file, or a folder with a trailing slash. */
export function linksIn(text: string): readonly { readonly name: string; readonly path: string }[] {
  const links = [...text.matchAll(/\[`([^`]+)`\]\(\.\.\/\.\.\/src\/([^)]+)\)/g)];
  return links.map(([, name = "", path = ""]) => ({ name, path }));
}

const linksByTitle = new Map<string, ReturnType<typeof linksIn>>();

/** The length of the most specific path in a section that covers the file, or 0. */
export function coverage(title: string, file: string): number {
  const links = linksByTitle.get(title) ?? linksIn(section(title));
  linksByTitle.set(title, links);
  const covering = links.filter(({ path }) => `${file}/`.startsWith(`${path}/`));
  return Math.max(0, ...covering.map(({ path }) => path.length));
}

export const isTrusted = (file: string): boolean =>
  coverage("Trusted files", file) > coverage("Why nothing else", file);
