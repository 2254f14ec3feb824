import { isNew } from "../dist/core/admin/check-health.js";

/**
 * As a user would run `quorum-lock init`. Otherwise the first lock on servers that have just started waits
 * for a quarantine.
 */
export async function initIfNew(locker) {
  if ((await locker.admin.checkHealth()).every(isNew)) await locker.admin.bootstrap();
}
