/** Every planted bug, by what it breaks. */
import type { Bug } from "./bug.js";
import { ADAPTER_BUGS } from "./lists/adapters.js";
import { GUARD_BUGS } from "./lists/guards.js";
import { HEALTH_BUGS } from "./lists/health.js";
import { LEASE_BUGS } from "./lists/leases.js";
import { MEMBERSHIP_BUGS } from "./lists/membership.js";
import { PROTOCOL_BUGS } from "./lists/protocol.js";
import { RECIPE_BUGS } from "./lists/recipes.js";
import { RUN_BUGS } from "./lists/run.js";
import { STORED_FORMAT_BUGS } from "./lists/stored-format.js";
import { WAITING_BUGS } from "./lists/waiting.js";

export const LISTS = {
  protocol: PROTOCOL_BUGS,
  leases: LEASE_BUGS,
  waiting: WAITING_BUGS,
  recipes: RECIPE_BUGS,
  membership: MEMBERSHIP_BUGS,
  adapters: ADAPTER_BUGS,
  "stored-format": STORED_FORMAT_BUGS,
  guards: GUARD_BUGS,
  run: RUN_BUGS,
  health: HEALTH_BUGS,
} satisfies Record<string, readonly Bug[]>;

export const ALL_BUGS: readonly Bug[] = Object.values(LISTS).flat();
