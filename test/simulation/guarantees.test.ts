/** `docs/internals/assumptions.md` lists the checker for each claim. */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { CHECKERS } from "./checkers/all.js";

test("the guarantees page names every checker, and no others", () => {
  const page = readFileSync(new URL("../../docs/internals/assumptions.md", import.meta.url), "utf8");
  const [, section = ""] = page.split("## What tests each claim");
  const rows = section.split("\n").filter((line) => line.startsWith("|"));
  const named = rows.slice(2).map((row) => row.split("|")[2]?.trim());
  expect([...new Set(named)].sort()).toEqual(Object.keys(CHECKERS).sort());
});
