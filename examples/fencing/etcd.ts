/** Keeps the highest token in a key of its own. Every read and write checks and raises it. */
import type { Etcd3, IOperation, IResponseOp } from "etcd3";
import { StaleTokenError, type Lease } from "quorum-lock";

export async function deposit(client: Etcd3, lease: Lease, id: number, amount: number) {
  const key = `balances/${id}`;
  const read = await fenced(client, lease, client.get(key));
  const balance = Number(read.response_range.kvs[0]?.value ?? 0);
  await fenced(client, lease, client.put(key).value(balance + amount));
}

async function fenced(client: Etcd3, { key, token }: Lease, operation: IOperation): Promise<IResponseOp> {
  const fence = `fences/${key}`;
  const padded = String(token).padStart(16, "0"); // etcd compares bytes, not numbers
  // Any comparison with a missing key is false, so test for a stale token, not for a valid one.
  const { succeeded: isStale, responses } = await client
    .if(fence, "Value", ">", padded)
    .then(client.get(fence))
    .else(operation, client.put(fence).value(padded))
    .commit();
  if (!isStale) return responses[0];
  throw new StaleTokenError(key, { token, highest: Number(responses[0].response_range.kvs[0].value) });
}
