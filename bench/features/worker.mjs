/** One side of one feature, in a process of its own: read/write locks and guards slow down every promise. */
import { Redis } from "ioredis";
import pg from "pg";
import { createLocker } from "../../dist/lib/index.js";
import { redis } from "../../dist/lib/backends/redis.js";
import { openLibrary } from "../libraries.mjs";
import { measure } from "../measure.mjs";
import { serve } from "../serve.mjs";
import { FEATURES } from "./catalog.mjs";

let operation;

serve({
  async open({ feature, side, library, size, urls, postgresUrl }) {
    const enableAutoPipelining = side === "theirs" && FEATURES[feature].pipelinesTheirs === true;
    const clients = urls.map((url) => new Redis(url, { enableAutoPipelining }));
    operation = await FEATURES[feature][side]({
      size,
      urls,
      clients,
      pool: postgresUrl && new pg.Pool({ connectionString: postgresUrl }),
      newLocker: async () => createLocker({ backends: clients.map((client) => redis(client)) }),
      newPeer: (options) => openLibrary(library, clients, options),
    });
  },

  measure: async (plan) => ({ ms: (await measure(operation, plan)).p50 / 1_000 }),
});
