/**
 * What the lock and the guard of examples/sync-service.mjs each do. The guard keeps the plans right, even
 * with tokens from a plain counter. The lock keeps two syncs from overlapping, so that neither is wasted.
 */
import { expect, onTestFinished, test, vi } from "vitest";
import { startCustomers } from "../../package/examples/customers.js";
import { SOURCE, startReplica, SYNCED, type Replica } from "../../package/examples/replica.js";
import { freePort } from "../../support/servers/free-port.js";
import { describeWithServer } from "../../support/servers/needs.js";
import { startTcpProxy } from "../../support/servers/tcp-proxy.js";

const [RACED, FROZEN] = [1, 2];
/** Stands in for `withLock`, whose lease has a signal even if the caller passes none. */
const COUNTER = `(async (key, { signal = new AbortController().signal }, work) =>
  work({ key, signal, token: (await pool.query("SELECT txid_current() AS n")).rows[0].n }))(`;
const NO_GUARD = "{ createTable() {}, query: (lease, ...statement) => pool.query(...statement) }";

await describeWithServer("postgres", "the example service", () => {
  test.for([
    { what: "as it stands", source: SOURCE, overlaps: false, wrong: [] },
    {
      what: "with a counter for its lock",
      source: SOURCE.replace("locker.withLock(", COUNTER),
      overlaps: true,
      wrong: [],
    },
    {
      what: "without its guard",
      source: SOURCE.replace("postgresGuard(pool)", NO_GUARD),
      overlaps: false,
      wrong: [FROZEN],
    },
  ])(
    "$what, syncs overlap: $overlaps, and these customers keep an old plan: $wrong",
    async ({ source, overlaps, wrong }) => {
      const customers = await startCustomers(2);
      const { url, port } = customers.database;
      const proxy = await startTcpProxy({ targetPort: port });
      onTestFinished(() => proxy.close());
      const env = { ...customers.env, QUORUM_LOCK_BACKENDS: url, QUORUM_LOCK_TTL: "2s" };
      // The first replica leads, so that the second only uses the database for its webhooks.
      const fast = await startReplica(await freePort(), env, source);
      await vi.waitUntil(() => fast.log.includes("leading"), 30_000);
      const slow = await startReplica(
        await freePort(),
        { ...env, DATABASE_URL: url.replace(`:${port}`, `:${proxy.port}`) },
        source,
      );

      /**
       * The plan changes twice. The slow replica has asked for it in between, and is waiting for the reply.
       */
      async function changeTwice(id: number) {
        customers.changePlan(id);
        const held = customers.holdReply(id);
        const firstWebhook = slow.notify(id);
        const sendReply = await unlessAnswered(held, firstWebhook, slow);
        customers.changePlan(id);
        return { firstWebhook, sendReply };
      }

      const raced = await changeTwice(RACED);
      const secondWebhook = await fast.notify(RACED);
      raced.sendReply();
      // If the second sync overlaps the first, the guard rejects the first one's write.
      expect([await raced.firstWebhook, secondWebhook]).toEqual(
        overlaps ? ["503 try-again", SYNCED] : [SYNCED, "409 try-again"],
      );
      if (!overlaps) await redeliver(fast, RACED);

      const frozen = await changeTwice(FROZEN);
      const isWriting = proxy.cutAtRequest(0, "to-server");
      frozen.sendReply();
      await unlessAnswered(isWriting, frozen.firstWebhook, slow);
      slow.signal("SIGSTOP");
      await redeliver(fast, FROZEN);
      proxy.heal();
      slow.signal("SIGCONT");
      await frozen.firstWebhook;

      expect(await customers.audit([RACED, FROZEN])).toEqual(wrong);
    },
  );
});

/** A sync that fails early never reaches the step, and the test would wait for that step forever. */
function unlessAnswered<T>(step: Promise<T>, webhook: Promise<string>, replica: Replica): Promise<T> {
  const answered = webhook.then((answer) => {
    throw new Error(`the webhook got "${answer}" too early. The log:\n${replica.log.join("\n")}`);
  });
  return Promise.race([step, answered]);
}

/** As the provider does, until a webhook succeeds. */
async function redeliver(replica: Replica, id: number): Promise<void> {
  await vi.waitUntil(async () => (await replica.notify(id)) === SYNCED, 30_000);
}
