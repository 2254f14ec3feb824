/**
 * The runbook prescribes `quarantine` after a restore, so it must work on a store that has been busy for
 * days.
 */
import { expect } from "vitest";
import type { Backend } from "../../../src/core/store/backend.js";
import { readKey, swapKey } from "../../../src/testing/conformance/one-record.js";
import { loadConfig } from "../../../src/config/index.js";
import { DEPLOYMENT, eventually, figure, proposal, test, timed } from "../../support/kit.js";
import { allStores, describeStore, start } from "./every/store.js";

/** Filling every store with the larger number takes ten minutes. */
const KEYS = process.env["QL_ALL_KEYS"] === "1" ? 100_000 : 2_000;
const WRITERS = 32;

/** Leaves the record of a released lock under each key, with as few requests as the store allows. */
async function fill(backend: Backend): Promise<void> {
  const store = backend.open(DEPLOYMENT);
  const intent = { mayLockForMs: undefined };
  let next = 0;
  const write = async (key: string): Promise<boolean> => {
    const seen = await readKey(store, key, intent);
    const record = { lock: undefined, counter: proposal(), retainUntil: seen.now.atMostMs + 3_600_000 };
    return (await swapKey(store, key, record, { seen, underMetadata: false })) !== "conflict";
  };
  const writer = async (): Promise<void> => {
    while (next < KEYS) {
      const key = `order-${next++}`;
      // A busy machine may time out now and then.
      if (!(await write(key).catch(() => false))) await eventually(`${key} is written`, () => write(key));
    }
  };
  await Promise.all(Array.from({ length: WRITERS }, writer)).finally(() => store.close());
}

for (const store of await allStores()) {
  await describeStore(store, "deployment", () => {
    test("quarantine succeeds with many keys, and keeps their counters", async ({ after, locker }) => {
      const server = await start(store);
      after(() => server.stop());
      const config = await loadConfig({ file: false, env: {}, backends: [server.url] });
      after(() => config.close());
      const [backend = expect.fail("no backend")] = config.options.backends;
      const operator = locker(config.options);
      await operator.withLock("first", () => undefined);
      await fill(backend);

      const { ms, error } = await timed(operator.admin.quarantine(backend.name));

      expect(error).toBeUndefined();
      figure(`${store.server ?? store.kind}: quarantine with ${KEYS} keys`, `${ms.toFixed(0)} ms`);
      expect(operator.status().backends).toMatchObject([{ state: "quarantined" }]);
      expect((await operator.admin.inspect(`order-${KEYS - 1}`)).counter).toBeGreaterThan(0n);
    });
  });
}
