// The minimal ACL from the page on Redis, so that tests have exactly the rights that we tell users to grant.
import { readFileSync } from "node:fs";

const page = readFileSync(new URL("../../../docs/backends/redis.md", import.meta.url), "utf8");
const [, rights] = /^user locks on >PASSWORD (.*)$/m.exec(page) ?? [];
if (rights === undefined) throw new Error("the page on Redis has no minimal ACL");

/**
 * For `aclLines`. It restricts the default user, so clients need no login. The server's `cli` keeps all
 * rights.
 */
export const DOCUMENTED_ACL: readonly string[] = [`user default on nopass ${rights}`];
