/** Microbenchmarks of the pure functions, which show how little of a lock's time is spent in the protocol. */
import Benchmark from "benchmark";
import { memoryMarks, guardInProcess } from "../../dist/lib/guard/in-process.js";
import { extensionVerdict } from "../../dist/protocol/extension.js";
import { countVote, startTally, verdict } from "../../dist/protocol/tally.js";
import { instant } from "../../dist/protocol/time.js";
import { withoutSpares } from "../../dist/protocol/quorum.js";

const NOW = instant(0);
const RULE = withoutSpares(3, 2);
const END = instant(10_000);
const GRANTED = { kind: "granted", fence: 1_795_000_000_000_000n };
const marks = memoryMarks();

const PARTS = {
  "counting three votes on an acquire"() {
    let tally = startTally(RULE, END);
    for (let i = 0; i < 3; i++) {
      tally = countVote(tally, i, GRANTED);
      verdict(tally, NOW);
    }
  },
  "counting three votes on an extension"() {
    const votes = [undefined, undefined, undefined];
    for (let i = 0; i < 3; i++) {
      votes[i] = "extended";
      extensionVerdict({ rule: RULE, size: 3, validUntil: END, confirmBefore: END, votes }, NOW);
    }
  },
  "`guardInProcess`"() {
    guardInProcess(marks, { key: "account:7", token: GRANTED.fence });
  },
};

/** @param {import("../tools.mjs").Tools} tools @returns {Promise<import("../tools.mjs").Table>} */
export async function protocol({ quick }) {
  const rows = Object.entries(PARTS).map(([name, part]) => {
    const { stats } = new Benchmark(part, { maxTime: quick ? 0.1 : 2 }).run();
    return [name, stats.mean * 1e6, stats.rme];
  });
  return { columns: ["", "µs", "margin of error, %"], rows };
}
