/**
 * Runs the same application on quorum-lock and on a plain lock, at the same time, in each condition. Each
 * lock has a server of its own, since on some stores one client's flushes hold up all others. See
 * `on-slow-disk.mjs`, which starts this.
 */
import { renameSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { openLocker } from "../../dist/lib/config/index.js";
import { createTools } from "../tools.mjs";
import { CONDITIONS, STORES } from "./catalog.mjs";
import { startRoute } from "./route.mjs";

const CALLERS = 50;
/** Each caller pauses for about this long between its locks. */
const THINK_MS = 1_000;
const TRY_EVERY_MS = 500;
const LEASES = 3;
const RIVALS = 3;
/** These hosts wait for the first of the leases throughout. */
const WAITERS = 20;
/** The default size of a pool in pg and mysql2. */
const PLAIN_CONNECTIONS = 10;
const CALM_MS = 2_000;

const {
  store: storeName,
  conditions,
  forMs,
  // The rates are those of the rest of a condition, once both locks have had time to adapt.
  adaptMs = forMs / 3,
  leaseMs,
  leadInCommitMs = 0,
  delayFile,
} = JSON.parse(process.argv[2]);
const store = STORES[storeName];
const tools = await createTools({ quick: false });
let keys = 0;
// Servers don't keep a process alive, so it could end while it waits for one to stop.
setInterval(() => undefined, 1_000);

try {
  const servers = await Promise.all([startServer(), startServer()]);
  const outcomes = [];
  for (const name of conditions) outcomes.push(await tools.scope(() => measure(servers, CONDITIONS[name])));
  console.log(JSON.stringify({ outcomes, versions: [...tools.versions] }));
} finally {
  await tools.close();
}
process.exit();

async function startServer() {
  if (store.server === undefined) return (await tools.startRedises(1))[0];
  const server = await tools.startServer(store.server);
  if (store.isPooled !== true) return server;

  return tools.startPgbouncer(server, { poolSize: 2 * PLAIN_CONNECTIONS });
}

async function measure(servers, condition) {
  const routes = await Promise.all(servers.map(({ url }) => startRoute(url, tools)));
  const [locker, ...rivals] = await openLockers(routes[0].url, 1 + RIVALS);
  const [plainCycle] = Object.values(
    await store.plain(routes[1].url, { after: tools.after, atOnce: PLAIN_CONNECTIONS }),
  );
  const hold = () => locker.acquire(newKey(), { ttlMs: leaseMs, keepAlive: true });
  const leases = await Promise.all(Array.from({ length: LEASES }, hold));
  for (const waiter of await openLockers(routes[0].url, WAITERS)) {
    // The wait ends when its locker is closed.
    waiter.withLock(leases[0].key, { waitMs: 10 * forMs }, () => undefined).catch(() => undefined);
  }

  const run = { isOver: false, ours: 0, plain: 0, failedCalls: 0, handOvers: 0, overlaps: 0 };
  const ourCycle = (key, options = {}) => locker.withLock(key, options, () => undefined);
  const countFailure = () => run.failedCalls++;
  for (let i = 0; i < CALLERS; i++) {
    void repeat(run, THINK_MS, () => ourCycle(newKey()).then(() => run.ours++, countFailure));
    // A plain lock that fails shows in its rate.
    void repeat(run, THINK_MS, () =>
      plainCycle(newKey()).then(
        () => run.plain++,
        () => undefined,
      ),
    );
  }
  void repeat(run, TRY_EVERY_MS, () => void ourCycle(newKey(), { waitMs: 0 }).catch(countFailure));
  compete(run, rivals);

  await sleep(CALM_MS);
  if (leadInCommitMs > 0) {
    setCommitMs(leadInCommitMs);
    await sleep(CALM_MS);
  }
  const slowdown = endure(condition, routes);
  await sleep(adaptMs);
  Object.assign(run, { ours: 0, plain: 0, handOvers: 0 });
  await sleep(forMs - adaptMs);

  const { isOver: _, ours, plain, ...counts } = run;
  const lostLeases = leases.filter(({ signal }) => signal.aborted).length;
  run.isOver = true;
  await slowdown;
  // The calls in flight end quickly now, and would otherwise fail with their clients.
  await sleep(CALM_MS);
  const seconds = (forMs - adaptMs) / 1_000;
  return { ours: ours / seconds, plain: plain / seconds, ...counts, lostLeases };
}

async function openLockers(url, count) {
  const lockers = [];
  while (lockers.length < count) {
    const locker = await openLocker({ backends: [url.href + (store.query ?? "")], file: false });
    tools.after(() => locker.close());
    // Failed calls and lost leases are counted instead.
    locker.on("warning", () => undefined);
    await locker.admin.bootstrap();
    await locker.withLock(newKey(), () => undefined);
    lockers.push(locker);
  }
  return lockers;
}

/** Each host asks for the same key again as soon as it has released it. */
function compete(run, hosts) {
  const key = newKey();
  let holders = 0;
  const job = async () => {
    run.handOvers++;
    if (++holders > 1) run.overlaps++;
    await sleep(100);
    holders--;
  };
  // A host that doesn't get its turn shows in the hand-overs.
  for (const host of hosts) void repeat(run, 10, () => host.withLock(key, job).catch(() => undefined));
}

async function repeat(run, aboutEveryMs, step) {
  for (;;) {
    await sleep(aboutEveryMs * (0.5 + Math.random()));
    if (run.isOver) return;
    await step();
  }
}

/** Applies the condition for its time, and then ends it. */
async function endure({ commitMs = 0, roundTripMs = 0, lateMs = 0 }, routes) {
  setCommitMs(commitMs);
  for (const route of routes) Object.assign(route, { roundTripMs, lateMs });

  await sleep(forMs);
  setCommitMs(0);
  for (const route of routes) Object.assign(route, { roundTripMs: 0, lateMs: 0 });
}

function setCommitMs(ms) {
  writeFileSync(`${delayFile}.new`, String(Math.round(ms / (store.flushes ?? 1))));
  renameSync(`${delayFile}.new`, delayFile);
}

function newKey() {
  return `order-${keys++}`;
}
