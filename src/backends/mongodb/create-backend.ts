/** The backend behind `mongodb(client)` and a `mongodb:` URL. */
import { InvalidOptionError } from "../../core/errors/errors.js";
import { addressOf } from "../../core/store/address.js";
import type { Backend } from "../../core/store/backend.js";
import { DURABLE_BY_WALL_CLOCK } from "../shared/capabilities.js";
import { readOptions } from "../shared/read-options.js";
import { FAILOVER_MS, nameOf, serverOf, type MongodbLike } from "./client.js";
import { checkClient, checkWritableOptions } from "./internals.js";
import type { MongodbBackendOptions } from "./options.js";
import { MongodbStore } from "./store.js";

const NAME = /^[\w-]{1,48}$/;

/** `urlDatabase` is the database that the client's URL names, if any. */
export function createMongodbBackend(
  client: MongodbLike,
  options: MongodbBackendOptions,
  urlDatabase: string | undefined,
): Backend {
  checkClient(client);
  checkWritableOptions(client);

  const { name, database, collection } = readOptions("mongodb", options, {
    name: nameOf(client),
    database: "quorum_lock",
    collection: "locks",
  });
  for (const [option, value] of Object.entries({ database, collection })) {
    if (typeof value === "string" && NAME.test(value)) continue;
    throw new InvalidOptionError(
      { call: "mongodb", name: option },
      "1 to 48 letters, digits, `_` or `-`",
      value,
    );
  }

  const isExplicit = options.database !== undefined;
  return {
    kind: "mongodb",
    name,
    address: addressOf({ server: serverOf(client), namespace: [database, collection] }),
    capabilities: {
      ...DURABLE_BY_WALL_CLOCK,
      // The clock has a resolution of one millisecond.
      lateByMs: 3,
      acquireRoundTrips: 2,
      failoverMs: FAILOVER_MS,
    },
    client,
    open: () => new MongodbStore(client, { name, database, collection, isExplicit, urlDatabase }),
  };
}
