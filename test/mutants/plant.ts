/** Plants a mutant in a copy of the compiled tree, and loads that copy next to the original. */
import { cpSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { applyEdit } from "./edit.js";
import type * as Judge from "../simulation/judge.js";
import type { Bug } from "./bug.js";

/**
 * The compiled tree that this file is part of. `scripts/compile.mjs` puts it two levels below the project
 * root.
 */
const COMPILED = new URL("../../", import.meta.url);
const ROOT = new URL("../../", COMPILED);

/** Returns the simulation of the mutated code. Throws if an edit doesn't match exactly once. */
export async function plant({ name, edits }: Pick<Bug, "name" | "edits">): Promise<typeof Judge> {
  // The compiler takes a second to load, and a simulation without mutants doesn't need it.
  const { transpile } = await import("./transpile.js");
  const folder = new URL(`mutants/${name.replaceAll(/[^a-z0-9]+/g, "-")}/`, COMPILED);
  try {
    cpSync(new URL("src/", COMPILED), new URL("src/", folder), { recursive: true });
    cpSync(new URL("test/", COMPILED), new URL("test/", folder), { recursive: true });

    for (const file of new Set(edits.map((edit) => edit.file))) {
      const source = readFileSync(new URL(`${file}.ts`, ROOT), "utf8");
      const edited = edits.filter((edit) => edit.file === file).reduce(applyEdit, source);
      writeFileSync(new URL(`${file}.js`, folder), transpile(edited));
    }
    return (await import(new URL("test/simulation/judge.js", folder).href)) as typeof Judge;
  } finally {
    rmSync(fileURLToPath(folder), { recursive: true, force: true });
  }
}
