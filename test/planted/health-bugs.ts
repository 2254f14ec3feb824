/** Bugs in what a locker reports about its backends. `nightly/health-rules.test.ts` looks for each. */
import type { Edit } from "./edit.js";

const HEALTH = "src/core/locker/endpoint/health";
const PROPERTY = "since its last failed vote";

/** `test` is part of the title of the test that must fail. */
export const HEALTH_BUGS: Readonly<Record<string, Edit & { readonly test: string }>> = {
  "any reply ends an outage": {
    file: HEALTH,
    find: "!implies(shown, outage.lacks)",
    put: "false",
    test: PROPERTY,
  },
  "no reply ends an outage": {
    file: HEALTH,
    find: "!implies(shown, outage.lacks)",
    put: "true",
    test: PROPERTY,
  },
  "a vote without a write clears a refused write": {
    file: HEALTH,
    find: "REFUSED_WRITES.has(code)",
    put: "false",
    test: PROPERTY,
  },
  "an extension clears a refused acquire": {
    file: HEALTH,
    find: '? "extend" : "grant"',
    put: '? "extend" : "extend"',
    test: PROPERTY,
  },
  "a read clears a missed vote": {
    file: HEALTH,
    find: "return isVote(request) ||",
    put: "return",
    test: PROPERTY,
  },
  "a lesser fault replaces a refused write": {
    file: HEALTH,
    find: "? own.lacks : outage.lacks",
    put: "? own.lacks : own.lacks",
    test: PROPERTY,
  },
  "errors forget a refused write": {
    file: HEALTH,
    find: "? outage.fault : undefined",
    put: "? undefined : undefined",
    test: PROPERTY,
  },
  "a call that resolves counts as a reply": {
    file: "src/core/locker/endpoint/endpoint",
    find: "if (reply === undefined) this",
    put: "if (false) this",
    test: "no sign of life",
  },
};
