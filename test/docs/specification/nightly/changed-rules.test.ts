/** A rule of src/protocol that changes without the specification makes `npm run spec` fail. */
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, test } from "vitest";
import { describeWithTlc, ROOT, spec } from "../run-spec.ts";

interface Change {
  readonly file: string;
  readonly find: string;
  readonly put: string;
  /** The functions that then answer otherwise. */
  readonly seenIn: string;
}

const CHANGES: readonly Change[] = [
  { file: "tally", find: 'vote.fence < token ? "behind" : "ahead"', put: '"behind"', seenIn: "tally" },
  { file: "last-run", find: "due >= quorum", put: "due > 0", seenIn: "tallyLastRun" },
  { file: "set-change", find: "if (least + aim.quorum > all.length)", put: "", seenIn: "nextStep" },
];

await describeWithTlc("the specification differs from the code", () => {
  test.each(CHANGES)("after a change in $file", async ({ file, find, put, seenIn }) => {
    const dist = mkdtempSync(join(tmpdir(), "quorum-lock-changed-"));
    try {
      cpSync(`${ROOT}dist/protocol`, join(dist, "protocol"), { recursive: true });
      writeFileSync(join(dist, "package.json"), '{ "type": "module" }');
      const path = join(dist, "protocol", `${file}.js`);
      const text = readFileSync(path, "utf8");
      expect(text.split(find)).toHaveLength(2);
      writeFileSync(path, text.replace(find, put));
      const { passed, said } = await spec(["same answers"], `${dist}/`);
      expect(passed, said).toBe(false);
      expect(said).toContain(`different: ${seenIn}, `);
    } finally {
      rmSync(dist, { recursive: true });
    }
  });
});
