/** One round of membership changes under load. `npm run chaos -- --moves N` runs more. */
import { expect, test } from "vitest";
import { describeWithServer } from "../support/servers/needs.js";
import { chaos, TIMEOUT_MS } from "./run-chaos.js";

await describeWithServer("postgres", "chaos while the membership changes", () => {
  test("no lock has two holders, and tokens increase", { timeout: TIMEOUT_MS }, async () => {
    const { code, said, verdict } = await chaos("--moves", "1", "--clients", "8");
    expect(verdict.violations, said).toEqual([]);
    expect(code).toBe(0);
    expect(verdict.faults["servers changed"]).toBe(3);
    expect(verdict.faults["server killed, back empty"]).toBeGreaterThan(0);
    expect(verdict.handovers).toBeGreaterThan(100);
  });
});
