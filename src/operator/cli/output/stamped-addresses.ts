import type { ResolvedOptions } from "../../../core/options/locker.js";
import { defaultIdOf } from "../../../core/options/list.js";

/**
 * What clients need once a command has stamped its own list. An operator's addresses may be forwarded ports,
 * which no client has. A lone server accepts any address, so it needs no line.
 */
export function stampedAddressLines({ backends, deployment: { list } }: ResolvedOptions): readonly string[] {
  if (backends.length === 1) return [];
  if (list.id !== defaultIdOf(backends)) return [`Clients must set listId to "${list.id}".`];
  return [
    `Clients must use the same addresses as this command. If they know the servers by ` +
      `other names, as when you run this through forwarded ports, set the clients' listId to "${list.id}". ` +
      `Never use listId to swap a server, which can give a lock two holders.`,
  ];
}
