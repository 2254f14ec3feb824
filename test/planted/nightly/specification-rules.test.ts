/** A rule of src/core/protocol that changes without the specification makes `npm run spec` fail. */
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, relative } from "node:path";
import { expect, test } from "vitest";
import { applyEdit } from "../edit.js";
import { SPECIFICATION_BUGS } from "../specification-bugs.js";
import { transpile } from "../transpile.js";
import { describeWithTlc, ROOT, spec } from "../../docs/specification/run-spec.js";

await describeWithTlc("the specification differs from the code", () => {
  test.each(SPECIFICATION_BUGS)("after a change in $file", async ({ seenIn, ...edit }) => {
    const dist = mkdtempSync(join(tmpdir(), "quorum-lock-changed-"));
    try {
      cpSync(`${ROOT}dist`, dist, { recursive: true });
      writeFileSync(join(dist, "package.json"), '{ "type": "module" }');
      const source = readFileSync(`${ROOT}${edit.file}.ts`, "utf8");
      writeFileSync(join(dist, `${relative("src", edit.file)}.js`), transpile(applyEdit(source, edit)));
      const { passed, said } = await spec(["same answers"], `${dist}/`);
      expect(passed, said).toBe(false);
      expect(said).toContain(`different: ${seenIn}, `);
    } finally {
      rmSync(dist, { recursive: true });
    }
  });
});
