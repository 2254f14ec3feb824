/** A rule for oxlint. The formatter keeps code within its `printWidth`, but leaves comments alone. */
import { readFileSync } from "node:fs";

const { printWidth } = JSON.parse(readFileSync(new URL("../.oxfmtrc.json", import.meta.url), "utf8"));
/** These only work on one line. */
const DIRECTIVE = /^\s*(eslint-|oxlint-|@ts-)/;

export default { meta: { name: "comments" }, rules: { width: { create } } };

function create(context) {
  const { lines } = context.sourceCode;
  return {
    Program() {
      for (const { value, loc } of context.sourceCode.getAllComments()) {
        if (DIRECTIVE.test(value)) continue;
        for (let line = loc.start.line; line <= loc.end.line; line++) {
          if (lines[line - 1].length > printWidth)
            context.report({
              loc: { line, column: printWidth },
              message: `Wrap this comment at ${printWidth} columns.`,
            });
        }
      }
    },
  };
}
