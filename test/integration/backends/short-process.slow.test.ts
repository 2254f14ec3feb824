/** A cron job's last write is its release, so a purge that starts then must outlast the job. */
import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { expect } from "vitest";
import { hashedKey } from "../../../src/backends/shared/hashed-key.js";
import { readKey, swapKey } from "../../../src/testing/conformance/one-record.js";
import { DEPLOYMENT } from "../../support/kit.js";
import { backendOn as consulOn, test as consulTest } from "./consul/kit.js";
import { describeWithServer } from "../../support/servers/needs.js";
import { backendOn as zookeeperOn, test as zookeeperTest } from "./zookeeper/kit.js";
import type { Backend } from "../../../src/core/store/backend.js";

const SCRIPT = fileURLToPath(new URL("short-process.mjs", import.meta.url));
const ENDINGS = ["closes its locker", "just ends"];
const INTENT = { mayLockForMs: undefined };
const EXPIRED = { lock: undefined, counter: 1n, retainUntil: 1 };
/** More than Consul deletes in one transaction. */
const KEYS = Array.from({ length: 25_000 }, (_, i) => `old:${i}`).filter((key) =>
  hashedKey(key).startsWith("00/"),
);

await describeWithServer("consul", "a short process on Consul", () => {
  consulTest.for(ENDINGS)("finishes its purge if it %s", async (ending, { place }) => {
    const url = `consul://127.0.0.1:${place.port}?prefix=${place.prefix}`;
    expect(await recordsAround(consulOn(place), url, ending)).toEqual({ before: KEYS.length, after: 0 });
  });
});

await describeWithServer("zookeeper", "a short process on ZooKeeper", () => {
  zookeeperTest.for(ENDINGS)("finishes its purge if it %s", async (ending, { place }) => {
    const url = `zookeeper://127.0.0.1:${place.port}?prefix=${place.prefix}`;
    expect(await recordsAround(zookeeperOn(place), url, ending)).toEqual({ before: KEYS.length, after: 0 });
  });
});

/** Writes expired records, and counts them before and after the process has run. */
async function recordsAround(backend: Backend, url: string, ending: string): Promise<object> {
  const store = backend.open(DEPLOYMENT);
  const read = () => Promise.all(KEYS.map((key) => readKey(store, key, INTENT)));
  const count = async (): Promise<number> => (await read()).filter(({ key }) => key !== undefined).length;
  try {
    // ZooKeeper's first write only creates the folder.
    for (const key of [...KEYS.slice(0, 1), ...KEYS]) {
      await swapKey(store, key, EXPIRED, { seen: await readKey(store, key, INTENT), underMetadata: false });
    }
    const before = await count();
    await promisify(execFile)(process.execPath, [SCRIPT, url, ending]);
    return { before, after: await count() };
  } finally {
    await store.close();
  }
}
