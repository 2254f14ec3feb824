/**
 * Makes many transfers with an example of examples/fencing/, and prints the balances:
 * `node transfers.mjs redis redis://…`.
 */
import { createLocker } from "quorum-lock";
import { memory } from "quorum-lock/memory";

const [store, url] = process.argv.slice(2);
const { transfer } = await import(`./${store}-transfer.js`);
const ids = [0, 1, 2, 3, 4, 5, 6, 7];

const BANKS = {
  async redis() {
    const { Redis } = await import("ioredis");
    const { redisGuard } = await import("quorum-lock/guard/redis");
    const client = new Redis(url);
    for (const id of ids) await client.set(`{account:${id}}:balance`, 100.5);
    return {
      transfer: (locker, ...order) => transfer(locker, redisGuard(client), ...order),
      read: async (lease) => Number(await redisGuard(client).get(lease, `{${lease.key}}:balance`)),
    };
  },
  async mongodb() {
    const { MongoClient } = await import("mongodb");
    const { mongodbGuard } = await import("quorum-lock/guard/mongodb");
    const client = new MongoClient(url);
    const accounts = client.db("test").collection("accounts");
    await accounts.insertMany(ids.map((_id) => ({ _id, balance: 100.5 })));
    return {
      transfer: (locker, ...order) =>
        client.withSession((session) =>
          transfer(locker, { accounts: mongodbGuard(accounts), session }, ...order),
        ),
      read: async (lease) =>
        (await mongodbGuard(accounts).findOne(lease, { _id: Number(lease.key.split(":")[1]) })).document
          .balance,
    };
  },
};

const bank = await BANKS[store]();
const locker = createLocker({ backends: [memory()], waitMs: 600_000 });

/** As if the holder had frozen, and a newer one had read the payee's account meanwhile. */
const overtaken = {
  withLock: (keys, callback) =>
    locker.withLock(keys, async (lease) => {
      await bank.read({ key: keys[1], token: lease.tokens.get(keys[1]) + 1 });
      return callback(lease);
    }),
};

const expected = ids.map(() => 100.5);
const outcomes = new Set();
await Promise.all(
  Array.from({ length: 500 }, async (_, i) => {
    const [from, to] = [i % ids.length, (i + (i % 7)) % ids.length];
    const amount = i % 11 === 0 ? 1_000 : (i % 30) - 3;
    try {
      await bank.transfer(i % 5 === 0 ? overtaken : locker, from, to, amount);
      expected[from] -= amount;
      expected[to] += amount;
      outcomes.add("done");
    } catch (error) {
      outcomes.add(error.code ?? error.message.replace("ERR ", ""));
    }
  }),
);

const balances = await Promise.all(ids.map((id) => locker.withLock(`account:${id}`, bank.read)));
const report = JSON.stringify({ outcomes: [...outcomes].sort(), expected, balances });
// An open client would keep the process alive.
process.stdout.write(report, () => process.exit());
