/**
 * Recognizes what users often pass instead of a supported client. Objects are identified by their properties,
 * because bundlers rename classes.
 */
import { InvalidOptionError } from "../../core/errors/errors.js";

const UPGRADE = "upgrade the redis package to version 5 or 6, or use ioredis";
const GROUPS =
  "is not supported; for Sentinel or Cluster, pass an ioredis client, or preferably use independent servers";
const POOL = "createClientPool() is not supported; use createClient()";
const MOCK =
  "ioredis-mock cannot run the lock's Lua scripts; in tests, use memory() from quorum-lock/memory instead";
const HTTP = "it speaks HTTP; use ioredis with the rediss:// address of the same database";
const GLIDE = "its connections cannot be duplicated; use ioredis with the same address";
const BULL = "pass the ioredis client that it uses as its connection";

/** The first match wins. An object matches if it has all the properties in `has`, and not the one in `lacks`. */
const MISTAKES: readonly (readonly [what: string, remedy: string, has: string, lacks?: string])[] = [
  ["a redis 3 client", UPGRADE, "evalsha internal_send_command"],
  ["a redis 4 client with legacyMode", UPGRADE, "evalsha evalSha isOpen"],
  ["an ioredis-mock client", MOCK, "evalsha duplicate", "status"],
  ["client.legacy() from redis", "pass the client itself", "sendCommand evalSha", "isOpen"],
  ["createCluster()", `createCluster() ${GROUPS}`, "sendCommand slots isOpen"],
  ["createSentinel()", `createSentinel() ${GROUPS}`, "sendCommand getMasterNode"],
  ["createClientPool()", POOL, "sendCommand totalClients"],
  ["a redis 4 client", UPGRADE, "sendCommand evalSha isOpen", "destroy"],
  ["an @upstash/redis client", HTTP, "evalsha opts", "duplicate"],
  ["a Valkey GLIDE client", GLIDE, "customCommand invokeScript"],
  ["a BullMQ object", BULL, "opts client on", "evalsha"],
  ["options", "pass new Redis(options)", "host", "on"],
  ["options", "pass new Redis(options)", "port", "on"],
  ["options", "pass new Redis(options)", "url", "on"],
  ["options", "pass new Redis(options)", "socket", "on"],
];

/** Throws `INVALID_OPTION` for a value that is known not to work, and says what to pass instead. */
export function rejectUnsupportedClient(client: unknown): void {
  if (typeof client === "string") throw refused("an address", "pass new Redis(address)");
  if (typeof client === "function") throw refused("a function or class", "pass what new Redis() returns");
  if (typeof client !== "object" || client === null) return;
  for (const [what, remedy, has, lacks] of MISTAKES) {
    const fits = has.split(" ").every((name) => name in client) && !(lacks !== undefined && lacks in client);
    if (fits) throw refused(what, remedy);
  }
}

/** The value itself is omitted, because a URL may contain a password. */
function refused(what: string, remedy: string): InvalidOptionError {
  const rule = `an ioredis client (Redis or Cluster) or a node-redis client (${remedy})`;
  return new InvalidOptionError("redis(client)", rule, what);
}
