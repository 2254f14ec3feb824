import type { AttributeValue } from "@aws-sdk/client-dynamodb";
import { clientOf } from "../../tools/servers/start-dynamodb.js";
import type { Data, OpenRaw } from "../every/sample.js";

/** The operator creates it. */
const TableName = "quorum-lock";

export const openRaw: OpenRaw<Data<AttributeValue>> = async (server, after) => {
  const client = clientOf(server);
  after(() => client.destroy());
  return {
    async load(data) {
      for (const [key, item] of Object.entries(data))
        await client.putItem({ TableName, Item: { key: { S: key }, ...item } });
    },
    async dump() {
      const { Items = [] } = await client.scan({ TableName, ConsistentRead: true });
      return Object.fromEntries(Items.map(({ key, ...item }) => [String(key?.S), item]));
    },
  };
};
