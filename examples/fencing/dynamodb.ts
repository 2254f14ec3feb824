/**
 * Keeps the token in the item. Create the client with `maxAttempts: 1`. Otherwise it resends a write whose
 * reply was lost, and a write that was applied may be reported as stale.
 */
import type { DynamoDB } from "@aws-sdk/client-dynamodb";
import { StaleTokenError, type Lease } from "quorum-lock";

export async function deposit(db: DynamoDB, { key, token }: Lease, id: number, amount: number) {
  const item = { TableName: "accounts", Key: { id: { N: String(id) } } };
  const fence = { ":token": { N: String(token) } };
  try {
    const { Attributes } = await db.updateItem({
      ...item,
      UpdateExpression: "SET fence = :token",
      ConditionExpression: "attribute_exists(id) AND (attribute_not_exists(fence) OR fence <= :token)",
      ExpressionAttributeValues: fence,
      ReturnValues: "ALL_NEW",
    });
    const balance = Number(Attributes?.balance.N) + amount;
    await db.updateItem({
      ...item,
      UpdateExpression: "SET balance = :balance",
      ConditionExpression: "fence = :token",
      ExpressionAttributeValues: { ...fence, ":balance": { N: String(balance) } },
    });
  } catch (error) {
    if ((error as Error).name !== "ConditionalCheckFailedException") throw error;
    const { Item } = await db.getItem({ ...item, ConsistentRead: true });
    const highest = Number(Item?.fence?.N);
    throw highest > token ? new StaleTokenError(key, { token, highest }) : new Error("unknown account");
  }
}
