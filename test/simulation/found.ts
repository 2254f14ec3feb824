/** The start of a deployment that is in service before the world begins. */
import type { Deployment } from "../../src/core/store/backend.js";
import { forcedMembership, formatMembership } from "../../src/core/protocol/membership.js";
import { addressIdsOf } from "../../src/core/locker/endpoint/address-ids.js";
import { addressOf } from "../../src/core/store/address.js";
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
  const ids = servers.map(idOf);
  const set = { ...forcedMembership("found", { ids, quorum: deployment.quorum }, 0), version: 2 };
  const membership = formatMembership({ ...set, self: idOf(server) });
  const session = server.inspector(deployment);
  void session.status().then(async ({ identity }) => {
    await session.endQuarantine(identity.incarnation, { membership });
    // Under "off" there is no quarantine to end.
    if (deployment.restartGuard === "off") await session.installMembership(identity.incarnation, membership);
  });
}

/** The id that a locker derives from the address that `network.ts` gives to the server. */
function idOf({ name }: { readonly name: string }): string {
  const [id = ""] = addressIdsOf(
    [{ kind: "memory", name, address: addressOf({ server: undefined, namespace: [] }) }],
    "host",
  );
  return id;
}
