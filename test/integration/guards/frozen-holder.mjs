/**
 * Deposits with a recipe of examples/fencing/, and freezes on the way, until the test sends SIGCONT.
 * Runs in a project that has the recipes: `node frozen-holder.mjs RECIPE URL AMOUNT
 * before-read|before-write|never`.
 */
import { writeSync } from "node:fs";
import { openLocker } from "quorum-lock/config";
import { redisGuard } from "quorum-lock/guard/redis";

const [recipe, url, amount, freezesAt] = process.argv.slice(2);

/** Each returns the arguments of `deposit` that come before the lease. */
const OPENED = {
  async "postgres-js"() {
    const { default: postgres } = await import("postgres");
    return [postgres(url)];
  },
  async mongodb() {
    const { MongoClient } = await import("mongodb");
    return [new MongoClient(url).db("test").collection("accounts")];
  },
  async mongoose() {
    const { default: mongoose } = await import("mongoose");
    await mongoose.connect(url);
    return [];
  },
  async etcd() {
    const { Etcd3 } = await import("etcd3");
    return [new Etcd3({ hosts: `http://127.0.0.1:${new URL(url).port}` })];
  },
  async dynamodb() {
    const { DynamoDB } = await import("@aws-sdk/client-dynamodb");
    const credentials = { accessKeyId: "a", secretAccessKey: "b" };
    return [new DynamoDB({ endpoint: url.replace("dynamodb:", "http:"), region: "local", credentials })];
  },
  async files() {
    const { Redis } = await import("ioredis");
    const client = new Redis(url);
    const pointer = {
      get: (lease) => redisGuard(client).get(lease, "current"),
      set: (lease, value) => redisGuard(client).set(lease, "current", value),
    };
    return [pointer];
  },
};

function reach(place) {
  if (place !== freezesAt) return;
  writeSync(1, "frozen\n");
  process.kill(process.pid, "SIGSTOP");
}

const { deposit } = await import(`./${recipe}.js`);
const clients = await OPENED[recipe]();
const locker = await openLocker();
const lease = await locker.acquire("account:7", { ttlMs: 1_000, keepAlive: false });

reach("before-read");
// Every recipe adds the amount to the balance between its read and its write.
const trap = { valueOf: () => (reach("before-write"), Number(amount)) };
const id = recipe === "files" ? [] : [7];
const outcome = await deposit(...clients, lease, ...id, trap).then(
  () => "written",
  (error) => error.code ?? error.message,
);
writeSync(1, `${outcome}\n`);
process.exit();
