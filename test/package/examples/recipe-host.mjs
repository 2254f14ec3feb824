/**
 * One application process for recipes.test.ts. It runs the recipes on request, and forwards the functions
 * that they only declare to the test.
 */
import { randomUUID } from "node:crypto";
import { EventEmitter, once } from "node:events";
import { openLocker } from "quorum-lock/config";
import { postgresGuard } from "quorum-lock/guard/postgres";

const locker = await openLocker();
const replies = new EventEmitter().setMaxListeners(0);

for (const name of process.argv.slice(2)) {
  globalThis[name] = async (argument) => {
    const id = randomUUID();
    process.send({ id, name, argument });
    const [{ value, error }] = await once(replies, id);
    if (error !== undefined) throw new Error(error);
    return value;
  };
}

const times = (count, call) => Promise.all(Array.from({ length: count }, call));
const outcomeOf = (promise) =>
  promise.then(
    () => "done",
    ({ code, message }) => code ?? message,
  );

const commands = {
  async workAndShutDown({ key, closing }) {
    const { work } = await import("./queue-worker.js");
    const run = async () => {
      await globalThis.charge(key);
      void locker.close(closing);
      await locker.withLock("ledger", () => undefined);
    };
    return outcomeOf(work(locker, { key, run, requeue: () => globalThis.requeue(key) }));
  },

  async submit() {
    const { submit } = await import("./detached-lock.js");
    return outcomeOf(submit(locker, globalThis.enqueue));
  },

  async ship(message) {
    const { ship } = await import("./detached-lock.js");
    const { default: pg } = await import("pg");
    const db = new pg.Pool({ connectionString: process.env.QUORUM_LOCK_BACKENDS });
    return outcomeOf(ship(locker, postgresGuard(db), message).finally(() => db.end()));
  },

  async deposit(count) {
    const { deposit } = await import("./transaction.js");
    const { default: knex } = await import("knex");
    const db = knex({ client: "pg", connection: process.env.QUORUM_LOCK_BACKENDS });
    await times(count, () => deposit(locker, db, 7, 10));
  },

  async transfer(transfers) {
    const { transfer } = await import("./postgres-transfer.js");
    const { default: pg } = await import("pg");
    const db = new pg.Pool({ connectionString: process.env.QUORUM_LOCK_BACKENDS });
    return Promise.all(
      transfers.map(({ from, to, amount }) =>
        outcomeOf(transfer(locker, postgresGuard(db), from, to, amount)),
      ),
    );
  },

  async close() {
    await locker.close({ drainMs: 1 });
  },

  async accessToken(callers) {
    const { accessToken } = await import("./oauth.js");
    let locks = 0;
    locker.on("acquired", () => locks++);
    const answers = await times(callers, () => accessToken(locker).catch(({ message }) => message));
    return { answers: [...new Set(answers)], locks };
  },

  async encodeVideos(connection) {
    const { encodeVideos } = await import("./bullmq.js");
    // A worker whose job has stalled reports that it can't complete the job.
    encodeVideos(locker, connection).on("error", () => undefined);
  },
};

process.on("message", async ({ command, argument, ...reply }) => {
  if (command === undefined) replies.emit(reply.id, reply);
  else process.send({ result: await commands[command](argument) });
});
process.on("disconnect", () => process.exit());
process.send({ result: "ready" });
