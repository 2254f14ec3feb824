import { expect, test } from "vitest";
import { showsEarlierUse, type ServerState } from "../../../../src/core/protocol/earlier-use.js";

const [BOOTSTRAPPING, OF_TWO, OF_THREE] = ["n/1.0/a/a.b/2", "n/2.0/a/a.b/2", "n/2.0/a/a.b.c/2"];
const empty = (phase: ServerState["phase"]): ServerState => ({ phase, membership: undefined });
const waiting = (membership?: string): ServerState => ({ phase: "startup-wait", membership });
const NEW = empty("quarantine");

test.each<[string, boolean, ServerState, ServerState]>([
  ["are empty", false, NEW, NEW],
  ["are being bootstrapped", false, { phase: "in-service", membership: BOOTSTRAPPING }, NEW],
  ["are all members in the startup wait", false, waiting(OF_TWO), waiting(OF_TWO)],
  ["are only some of those members", true, waiting(OF_THREE), waiting(OF_THREE)],
  ["wait without a membership", true, waiting(), waiting()],
  ["have begun to vote", true, waiting(OF_TWO), { phase: "in-service", membership: OF_TWO }],
  ["include a spare whose quarantine is over", true, empty("in-service"), NEW],
  ["have restarted during a bootstrap", true, { phase: "quarantine", membership: BOOTSTRAPPING }, NEW],
  ["were quarantined by an operator", true, { phase: "in-service", membership: "?" }, NEW],
])("servers that %s show earlier use: %s", (_, isShown, one, other) => {
  expect(showsEarlierUse([one, other])).toBe(isShown);
});
