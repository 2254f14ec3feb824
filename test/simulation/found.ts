/** Servers that are in service before the world begins. */
import type { Deployment } from "../../src/core/store/backend.js";
import { listOf, stampOf } from "../../src/core/protocol/stamp.js";
import type { Running } from "./drain.js";
import type { Kernel } from "./kernel.js";
import type { Server } from "./server.js";

/** Stamps new servers without a message. */
export function* found(servers: readonly Server[], deployment: Deployment, kernel: Kernel): Running<void> {
  for (const server of servers) void foundOn(server, deployment);
  yield kernel.until(kernel.nowMs, () => true);
}

/** Stamps one server, without a quarantine. */
export async function foundOn(server: Server, deployment: Deployment): Promise<void> {
  const session = server.inspector(deployment);
  const { incarnation } = (await session.status()).identity;
  await session.writeStamp({ incarnation, stamp: stampOf(listOf(deployment)), skipsQuarantine: true });
}
