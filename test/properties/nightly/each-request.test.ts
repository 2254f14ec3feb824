import { describe } from "vitest";
import { FAILURES, itSurvivesEachFailedRequest, LONG_OPERATIONS, OPERATIONS } from "../each-request.cases.js";

const failures = Object.keys(FAILURES) as (keyof typeof FAILURES)[];

itSurvivesEachFailedRequest(OPERATIONS, { failures, startsWithEachMajority: true });
itSurvivesEachFailedRequest(LONG_OPERATIONS, { failures });

describe("without scripts, where each operation is a read and a write", () => {
  const server = { kind: "compare-and-swap" } as const;
  itSurvivesEachFailedRequest(OPERATIONS, { failures, servers: [server, server, server] });
});
