import type { ResolvedOptions } from "../../../core/options/locker.js";
import { defaultIdOf } from "../../../core/options/membership.js";

/**
 * What clients need once a command has set up the servers with its own membership. An operator's addresses
 * may be forwarded ports, which no client has. A lone server accepts any address, so it needs no line.
 */
export function storedAddressLines({ backends, deployment }: ResolvedOptions): readonly string[] {
  const { id } = deployment.list;
  if (backends.length === 1) return [];
  if (id !== defaultIdOf(backends)) return [`Clients must set listId to "${id}".`];
  return [
    `Clients must use the same addresses as this command. If they know the servers by ` +
      `other names, as when you run this through forwarded ports, set the clients' listId to "${id}". ` +
      `Never use listId to swap a server, which can give a lock two holders.`,
  ];
}
