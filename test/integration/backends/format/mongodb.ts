import { BSON, MongoClient, type Document } from "mongodb";
import { mongodbGuard } from "../../../../src/guard/mongodb.js";
import type { OpenRaw } from "../every/sample.js";

/** The documents are in Extended JSON, which shows their types. */
const CANONICAL = { relaxed: false };

export const openRaw: OpenRaw<readonly Document[]> = async ({ url }, after) => {
  const client = new MongoClient(url);
  after(() => client.close());
  const accounts = client.db("shop").collection<{ _id: string }>("accounts");
  return {
    async load(data) {
      for (const [namespace, documents] of Object.entries(data)) {
        const [database, collection = ""] = namespace.split(".");
        await client
          .db(database)
          .collection(collection)
          .insertMany(BSON.EJSON.deserialize(documents, CANONICAL) as Document[]);
      }
    },
    async dump() {
      const data: Record<string, Document[]> = {};
      for (const { name } of (await client.db().admin().listDatabases()).databases) {
        if (["admin", "config", "local"].includes(name)) continue;
        for (const collection of await client.db(name).collections()) {
          const documents = await collection.find({}, { sort: "_id" }).toArray();
          data[collection.namespace] = documents.map((each) => BSON.EJSON.serialize(each, CANONICAL));
        }
      }
      return data;
    },
    guard: {
      setUp: () => accounts.insertOne({ _id: "alice" }),
      pass: (lease) => mongodbGuard(accounts).findOne(lease, { _id: "alice" }),
    },
  };
};
