import { Etcd3 } from "etcd3";
import type { OpenRaw } from "../every/sample.js";

interface Entry {
  readonly value: string;
  readonly leasedUntil?: number;
}

export const openRaw: OpenRaw<Entry> = async ({ port }, after) => {
  const client = new Etcd3({ hosts: `http://127.0.0.1:${port}` });
  after(() => client.close());
  const { leaseClient } = client;
  return {
    origin: (await client.getAll().exec()).header.cluster_id,
    async load(data) {
      for (const [key, { value, leasedUntil }] of Object.entries(data)) {
        const TTL = leasedUntil && Math.round((leasedUntil - Date.now()) / 1_000);
        const lease = TTL === undefined ? "0" : (await leaseClient.leaseGrant({ TTL })).ID;
        await client.kv.put({ key: Buffer.from(key), value: Buffer.from(value), lease });
      }
    },
    async dump() {
      const data: Record<string, Entry> = {};
      for (const { key, value, lease } of (await client.getAll().exec()).kvs) {
        const seconds = Number((await leaseClient.leaseTimeToLive({ ID: lease })).TTL);
        data[String(key)] = {
          value: String(value),
          ...(seconds > 0 && { leasedUntil: Date.now() + seconds * 1_000 }),
        };
      }
      return data;
    },
  };
};
