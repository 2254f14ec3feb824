import { expect, test } from "vitest";
import { shortened, widthOf, wrapped } from "../../../../../src/operator/cli/output/layout.js";

const FLAG = "🇩🇪";
const FAMILY = "👨\u200d👩\u200d👧";

test.each([
  ["e\u0301", 1],
  ["한글", 4],
  ["ｆｕｌｌ", 8],
  ["\x1b[31mred\x1b[39m", 3],
  [FLAG, 2],
  [FAMILY, 2],
  ["👍🏽", 2],
])("%j takes %i columns", (text, width) => expect(widthOf(text)).toBe(width));

test.each([FLAG, FAMILY])("%s is never split", (emoji) => {
  expect(shortened(emoji.repeat(9), 7)).toBe(`${emoji}…${emoji}${emoji}`);
});

test("wrapping counts columns, includes the indent, and keeps a long word whole", () => {
  const [fitting, url] = [`${FAMILY.repeat(37)} abc`, `https://${"x".repeat(90)}`];
  expect(wrapped(`${fitting} d ${url} e`, "  ")).toBe(`  ${fitting}\n  d\n  ${url}\n  e`);
});
