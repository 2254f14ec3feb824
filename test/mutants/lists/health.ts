/** Controls for the property about a backend's health: an outage ends too early, or never. */
import { byTest, edit, type Bug } from "../bug.js";

const HEALTH = "src/core/locker/endpoint/health";

const BY_HISTORIES = byTest("test/unit/core/locker/endpoint/health.test.ts", "since its last failed vote");

export const HEALTH_BUGS: readonly Bug[] = [
  {
    name: "any reply ends an outage",
    edits: [edit(HEALTH, "!implies(shown, outage.lacks)", "false")],
    caughtBy: BY_HISTORIES,
  },
  {
    name: "no reply ends an outage",
    edits: [edit(HEALTH, "!implies(shown, outage.lacks)", "true")],
    caughtBy: BY_HISTORIES,
  },
];
