/**
 * Checks the private or undocumented members of a driver before we depend on them. Any release may change
 * such a member, and the peer ranges in package.json allow all of them.
 */
import { MissingPackageError } from "./errors.js";

/**
 * The oldest and the newest release of each driver that the tests run. The error suggests installing the
 * newest, and the table in docs/backends/README.md is generated from the oldest.
 */
export const TESTED_VERSIONS = {
  etcd3: "1.1.2",
  ioredis: "5.4 to 6",
  libsql: "0.5",
  memjs: "1.3.2",
  mongodb: "6.13 to 7",
  mysql2: "3.0.1 to 3.24",
  "node-zookeeper-client": "1.1",
  pg: "8.9 to 8.23",
  redis: "5.12 to 6",
} as const;

export type Driver = keyof typeof TESTED_VERSIONS;

/** A member of the type "any" must exist, but its value may be undefined. */
type MemberType = "any" | "array" | "function" | "number" | "object" | "string";

/** Throws `MISSING_PACKAGE` unless `object` has all of `members`, which are paths such as "pool.hosts.0". */
export function requireMembers(
  driver: Driver,
  object: object,
  members: Readonly<Record<string, MemberType>>,
): void {
  for (const [path, type] of Object.entries(members)) {
    if (!hasMember(object, path, type)) throw changedMemberError(driver, path);
  }
}

/** For a change that the member's type doesn't reveal. */
export function changedMemberError(driver: Driver, member: string): MissingPackageError {
  return new MissingPackageError([driver], "quorum-lock needs", { member, tested: TESTED_VERSIONS[driver] });
}

function hasMember(object: object, path: string, type: MemberType): boolean {
  let value: unknown = object;
  for (const name of path.split(".")) {
    const owner = Object(value) as object;
    value = Reflect.get(owner, name);
    // A proxy around a client may only forward reads, so `in` alone would miss its members.
    if (value === undefined && !(name in owner)) return false;
  }

  if (type === "any") return true;
  return type === "array" ? Array.isArray(value) : typeof value === type && value !== null;
}
