// The minimal ACL from examples/, so that tests have exactly the rights that we tell users to grant.
import { readFileSync } from "node:fs";

const acl = readFileSync(new URL("../../../examples/backends/redis-acl.txt", import.meta.url), "utf8");

/**
 * For `aclLines`. It restricts the default user, so clients need no login. The server's `cli` keeps all
 * rights.
 */
export const DOCUMENTED_ACL: readonly string[] = [
  acl.trim().replace("locks on >PASSWORD", "default on nopass"),
];
