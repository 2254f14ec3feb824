/**
 * One bug for each rule about member ids, addresses and leftovers. `nightly/address-rules.test.ts` must find
 * them all.
 */
import type { Edit } from "./edit.js";

const MEMBERSHIP = "src/core/protocol/membership";
const VIEW = "src/core/protocol/membership-view";
const RECONFIGURATION = "src/core/protocol/reconfiguration";
const CHANGE_SERVERS = "src/core/admin/change-servers";
const PLAN = "src/core/admin/server-change-plan";

export const ADDRESS_BUGS: Readonly<Record<string, readonly Edit[]>> = {
  "a server keeps its id when it swaps addresses with another": [
    {
      file: CHANGE_SERVERS,
      find: "self: server.id }",
      put: "self: memberAt(current, server.endpoint.addressId) ?? server.id }",
    },
    { file: CHANGE_SERVERS, find: "if (stored.self !== server.id) return true;", put: "" },
  ],
  "a rename changes no ids, because clients install each step under the id that a server had before": [
    {
      file: RECONFIGURATION,
      find: "ids.some(hasMoved) ? step(current)",
      put: "ids.some(hasMoved) ? step({ ids: ids.map((id) => target.addresses[id] ?? id), quorum })",
    },
    {
      file: CHANGE_SERVERS,
      find: "self: server.id }",
      put: "self: next.ids.includes(server.id) ? server.id : server.endpoint.addressId }",
    },
  ],
  "a step records the servers' addresses": [
    { file: RECONFIGURATION, find: "ids.some(hasMoved) ? step(current) : undefined", put: "undefined" },
  ],
  "a new server stores its id before a step names it": [
    { file: CHANGE_SERVERS, find: "unnamed.length > 0", put: "false" },
  ],
  "an empty server is recognized by the address in the membership, and not by its id": [
    { file: MEMBERSHIP, find: "addressOf(membership, id) === addressId", put: "id === addressId" },
  ],
  "a server that reports another server's id is repaired": [
    { file: CHANGE_SERVERS, find: "view.isTwin(index) || view.isLeftover(index)", put: "false" },
    { file: PLAN, find: " || withoutVote.length > 0", put: "" },
  ],
  "a client looks for a member at its other endpoints before it repairs an empty server": [
    {
      file: "src/core/locker/membership/tracker",
      find: "const installed = mayBeSpare",
      put: "const installed = false",
    },
  ],
  "two backends that look like one server are asked again": [
    { file: "src/core/locker/membership/tracker", find: "pairs.length === 0 ||", put: "true ||" },
  ],
  "a failed bootstrap ends no deployment that was in use": [
    {
      file: VIEW,
      find: "!(isBootstrapped(membership) && isFailedBootstrap(reply.stored, endpoints))",
      put: "true",
    },
  ],
  "clients reclaim what an abandoned deployment has left on a member": [
    { file: MEMBERSHIP, find: "stored === leftover ||", put: "" },
  ],
};
