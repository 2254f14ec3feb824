/** The last release and the current code, each through its public entry points. */
import { createRequire } from "node:module";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { buildReleased } from "../../../../scripts/released.mjs";
import type * as Config from "../../../../src/config/index.js";
import type * as Http from "../../../../src/guard/http.js";
import type * as Mongodb from "../../../../src/guard/mongodb.js";
import type * as Mysql from "../../../../src/guard/mysql.js";
import type * as Postgres from "../../../../src/guard/postgres.js";
import type * as Redis from "../../../../src/guard/redis.js";

/** The release is typed like the current code, so the tests must keep to the API that both have. */
interface EntryPoints {
  readonly config: typeof Config;
  readonly "guard/http": typeof Http;
  readonly "guard/mongodb": typeof Mongodb;
  readonly "guard/mysql": typeof Mysql;
  readonly "guard/postgres": typeof Postgres;
  readonly "guard/redis": typeof Redis;
}

export interface Version {
  readonly name: string;
  /** The path of its `quorum-lock` command. */
  readonly command: string;
  load<Entry extends keyof EntryPoints>(entry: Entry): EntryPoints[Entry];
}

function builtIn(folder: string, name: string): Version {
  const require = createRequire(join(folder, "package.json"));
  return {
    name,
    command: join(folder, "dist/bin/main.js"),
    load: (entry) => require(`quorum-lock/${entry}`),
  };
}

const released = builtIn(await buildReleased(), "the release");
const current = builtIn(fileURLToPath(new URL("../../../..", import.meta.url)), "the current code");

/** `first` is the first to use the servers, and `second` meets what it has stored. */
export const DIRECTIONS: readonly { title: string; first: Version; second: Version }[] = [
  { title: "an upgrade", first: released, second: current },
  { title: "a rollback", first: current, second: released },
];
