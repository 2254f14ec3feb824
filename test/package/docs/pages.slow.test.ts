/** Every error code, warning code and link in a message is documented. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { KINDS } from "../../../src/config/kinds.js";
import { DOCS } from "../../../src/core/errors/errors.js";
import { packedFiles } from "../installed.js";

const ROOT = fileURLToPath(new URL("../../..", import.meta.url));

test("every page that a message names is in the package", async () => {
  const named = readdirSync(join(ROOT, "src"), { recursive: true, encoding: "utf8" })
    .filter((name) => name.endsWith(".ts"))
    .flatMap((name) => [
      ...readFileSync(join(ROOT, "src", name), "utf8").matchAll(/\$\{DOCS\}\/[\w/-]+(\.md)?/g),
    ])
    .map(([page]) => page.replace("${DOCS}", DOCS));
  expect(named).toContain(`${DOCS}/backends/`);
  // `check` appends the kind of backend to this folder, when a server denies a permission.
  const servers = KINDS.filter(({ kind }) => kind !== "memory" && kind !== "noop");
  const pages = named.flatMap((page) =>
    page.endsWith("/backends/") ? servers.map(({ kind }) => `${page}${kind}.md`) : page,
  );

  const installed = (await packedFiles()).map((file) => `node_modules/quorum-lock/${file}`);
  expect(pages.filter((page) => !installed.includes(page))).toEqual([]);
});

test("every error has a heading with its code, and names its class", () => {
  const source = ["errors.ts", "details.ts"]
    .map((file) => readFileSync(join(ROOT, "src/core/errors", file), "utf8"))
    .join("\n");
  const page = readFileSync(join(ROOT, "docs/reference/errors.md"), "utf8");
  const entries = new Map(page.split(/^### /m).map((entry) => [entry.split("\n", 1)[0], entry]));
  const codes = [...source.matchAll(/^ {2}\| "([A-Z_]+)"/gm)].map(([, code = ""]) => code);
  const classes = new Map(
    [...source.matchAll(/name: string = "(\w+)";\n {2}readonly code = "(\w+)"/g)].map(([, name, code]) => [
      code,
      name,
    ]),
  );
  // The last of each list, and the class of the last.
  expect(codes).toEqual(expect.arrayContaining(["BACKEND_REFUSED", "GUARD_BLOCKED"]));
  expect(classes.get("GUARD_BLOCKED")).toBe("GuardBlockedError");
  const undocumented = codes.filter((code) => entries.get(code)?.includes(classes.get(code) ?? "") !== true);
  expect(undocumented).toEqual([]);
});

test("the errors page has a row for each warning code, and no others", () => {
  const source = readFileSync(join(ROOT, "src/core/locker/report/warning.ts"), "utf8");
  const page = readFileSync(join(ROOT, "docs/reference/errors.md"), "utf8");
  const codesIn = (text: string, pattern: RegExp) => [...text.matchAll(pattern)].map(([, code]) => code);
  expect(codesIn(page, /^\| `([A-Z_]+)`/gm)).toEqual(codesIn(source, /^ {2}\| "([A-Z_]+)"/gm));
});
