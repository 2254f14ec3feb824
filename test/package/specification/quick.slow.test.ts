/** The part of the specification that is checked with every change. `npm run spec` checks all of it. */
import { expect, test } from "vitest";
import { describeWithTlc, spec } from "./run-spec.js";

await describeWithTlc("the specification", () => {
  test("gives the answers of the code, and keeps its promises in small worlds", async () => {
    const { passed, said } = await spec(["--quick"]);
    expect(passed, said).toBe(true);
    expect(said).toMatch(/^right {2}same answers: \d{4} answers, none differs/);
    expect(said).toContain("right  a change: holds");
  });
});
