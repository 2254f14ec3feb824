/** MongoDB through its driver. */
import type * as Adapter from "../../../src/backends/mongodb.js";
import type { Kind } from "../kind.js";
import { library } from "../library.js";
import { started } from "./server.js";

export const mongodbKind: Kind = {
  name: "mongodb",
  durable: true,
  setsClock: false,
  start: () => started("mongodb-8"),
  async connect({ port, name }) {
    const { mongodb } = await library<typeof Adapter>("backends/mongodb.js");
    const { MongoClient } = await import("mongodb");
    const client = new MongoClient(`mongodb://127.0.0.1:${port}`);
    return { backend: mongodb(client, { name }), close: () => void client.close().catch(() => undefined) };
  },
};
