/** Servers that are in service before the world begins. */
import type { Deployment } from "../../src/core/store/backend.js";
import { membershipOf, toStored } from "../../src/core/protocol/membership.js";
import type { Running } from "./drain.js";
import type { Kernel } from "./kernel.js";
import type { Server } from "./server.js";

/** Sets up new servers without a message. */
export function* setUpServers(
  servers: readonly Server[],
  deployment: Deployment,
  kernel: Kernel,
): Running<void> {
  for (const server of servers) void setUpServer(server, deployment);
  yield kernel.until(kernel.nowMs, () => true);
}

/** Sets up one server, without a quarantine. */
export async function setUpServer(server: Server, deployment: Deployment): Promise<void> {
  const session = server.inspector(deployment);
  const { incarnation } = (await session.status()).identity;
  await session.writeMembership({
    incarnation,
    membership: toStored(membershipOf(deployment)),
    skipsQuarantine: true,
  });
}
