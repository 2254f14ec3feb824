/** An emulator of DynamoDB, through the AWS SDK. */
import type * as Adapter from "../../../src/backends/dynamodb.js";
import type { Kind } from "../kind.js";
import { library } from "../library.js";
import { started } from "./server.js";

export const dynamodbKind: Kind = {
  name: "dynamodb",
  durable: true,
  setsClock: false,
  start: () => started("dynamodb"),
  async connect({ port, name }) {
    const { dynamodb } = await library<typeof Adapter>("backends/dynamodb.js");
    const { clientOf } = await import("../../tools/servers/start-dynamodb.js");
    const client = clientOf({ port });
    return { backend: dynamodb(client, { name }), close: () => client.destroy() };
  },
};
