/** Links between the pages lead to a file and to a heading. */
import { existsSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, test } from "vitest";
import { docsPages, packedFiles, root } from "./installed.js";

const pages = ["README.md", "CONTRIBUTING.md", "SECURITY.md", "CHANGELOG.md", "SKILL.md", ...docsPages()];

/** The anchors of a page, as GitHub makes them of its headings. */
function anchorsOf(path: string): readonly string[] {
  const headings = [...readFileSync(path, "utf8").matchAll(/^#+ (.*)$/gm)].map(([, heading = ""]) => heading);
  return headings.map((heading) =>
    heading
      .toLowerCase()
      .replaceAll(/\]\([^)]*\)|[^\p{L}\p{N}\s_-]/gu, "")
      .replaceAll(" ", "-"),
  );
}

/** Without the links to other sites. */
function linksOf(page: string): readonly string[] {
  const text = readFileSync(join(root, page), "utf8").replaceAll(/^```[\s\S]*?^```$/gm, "");
  return [...text.matchAll(/\]\(([^)\s]+)\)|^\[[^\]]+\]: (\S+)$/gm)]
    .map(([, inline, reference]) => inline ?? reference ?? "")
    .filter((link) => !/^[a-z]+:/.test(link));
}

test.each(pages)("%s has no dead link", (page) => {
  const dead = linksOf(page).filter((link) => {
    const [file = "", anchor] = link.split("#");
    const path = file === "" ? join(root, page) : join(root, dirname(page), file);
    // The simulator reads its scenario from the anchor.
    const isHeading = anchor !== undefined && !anchor.startsWith("seed=");
    return !existsSync(path) || (isHeading && !anchorsOf(path).includes(anchor));
  });
  expect(dead).toEqual([]);
});

test("the guides in the package only link to files in the package", async () => {
  // These point to the repository for the design and the evidence, which nobody needs in order to use locks.
  const overviews = ["README.md", "docs/README.md", "docs/index.md", "docs/locking/comparison.md"];
  const packed = await packedFiles();
  const guides = packed.filter((file) => file.endsWith(".md") && !overviews.includes(file));
  expect(guides).toContain("docs/locking/guarantees.md");

  const missing = guides.flatMap((page) =>
    linksOf(page)
      .map((link) => link.replace(/#.*/, ""))
      .filter((file) => file !== "" && !packed.includes(join(dirname(page), file)))
      .map((file) => `${page}: ${file}`),
  );
  expect(missing).toEqual([]);
});

test.each(pages)("%s names code that is in the file behind its link", (page) => {
  const text = readFileSync(join(root, page), "utf8");
  const missing = [...text.matchAll(/\[`(\w+)`\]\(([^)\s]+\.ts)\)/g)].filter(([, name, file = ""]) => {
    const code = readFileSync(join(root, dirname(page), file), "utf8");
    return !new RegExp(`^(export )?(async )?(function|class|interface|type|const) ${name}\\b`, "m").test(
      code,
    );
  });
  expect(missing.map(([link]) => link)).toEqual([]);
});
