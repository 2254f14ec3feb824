/** Derives member ids from the backends' addresses, so that all clients arrive at the same ids. */
import { withServer } from "../../store/address.js";
import type { Backend } from "../../store/backend.js";
import { shortHash } from "../short-hash.js";
import { nameWithoutKind } from "../../errors/backend-name.js";

/** Matches at the start of an address on this host: a loopback address or a path. */
const LOOPBACK = /^(localhost|127\.0\.0\.1|\[?::1\]?)(?=:\d)|^(?=\/)/;

/**
 * Returns a short hash of each backend's address. There are two special cases:
 *
 * - Different servers can have the same address, as behind a pooler that routes by user. The backend's name
 *   then distinguishes them.
 * - In a list that also has remote servers, `localhost` means a different server on each host, so the host
 *   name replaces it.
 */
export function addressIdsOf(
  backends: readonly Pick<Backend, "kind" | "name" | "address">[],
  hostName: string,
): readonly string[] {
  // With the kind in front, a loopback address would go unnoticed, and the servers of two hosts would get one
  // id.
  const addresses = backends.map((backend) => withServer(backend.address, nameWithoutKind(backend)));
  const host = addresses.every((address) => LOOPBACK.test(address)) ? "localhost" : hostName;
  const locations = addresses.map((address) => address.replace(LOOPBACK, host));

  return locations.map((location, index) => {
    const isShared = locations.indexOf(location) !== locations.lastIndexOf(location);
    return shortHash(isShared ? `${location} ${backends[index]?.name}` : location);
  });
}
