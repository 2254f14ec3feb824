/** The start of a deployment that is in service before the world begins. */
import type { Deployment } from "../../src/store/backend.js";
import { forcedMembership, formatMembership } from "../../src/protocol/membership.js";
import { shortHash } from "../../src/locker/short-hash.js";
import type { Running } from "./drain.js";
import type { Kernel } from "./kernel.js";
import type { Server } from "./server.js";

/** Puts a new deployment into service without a message. */
export function* found(servers: readonly Server[], deployment: Deployment, kernel: Kernel): Running<void> {
  for (const server of servers) foundOn(server, servers, deployment);
  yield kernel.until(kernel.nowMs, () => true);
}

/** Puts one server into service, as if it had never lost its membership. */
export function foundOn(server: Server, servers: readonly Server[], deployment: Deployment): void {
  const ids = servers.map(({ name }) => shortHash(name));
  const set = { ...forcedMembership("found", { ids, quorum: deployment.quorum }, 0), version: 2 };
  const membership = formatMembership({ ...set, self: shortHash(server.name) });
  const session = server.inspector(deployment);
  void session.status().then(async ({ identity }) => {
    await session.endQuarantine(identity.incarnation, { membership });
    // Under "off" there is no quarantine to end.
    if (deployment.restartGuard === "off") await session.installMembership(identity.incarnation, membership);
  });
}
