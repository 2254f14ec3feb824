// Uses the backend with node:sqlite and prints the result as JSON. The Node of the test runner may lack
// node:sqlite.
import { DatabaseSync } from "node:sqlite";
import { openSession } from "../../../../dist/core/session/session.js";
import { sqlite } from "../../../../dist/backends/sqlite.js";
import { createLocker } from "../../../../dist/index.js";

const [, , path] = process.argv;
const database = new DatabaseSync(path);
const backend = sqlite(database);
const [one, other] = [1, 2].map(() => createLocker({ backends: [backend] }));
const first = await one.acquire("report 🔒\0");
await first.extend();
const held = await other.acquire("report 🔒\0", { waitMs: 0 }).catch((error) => error.code);
const waiting = other.acquire("report 🔒\0", { waitMs: 5_000 });
const released = await first.release();
const second = await waiting;

const session = openSession(backend, {
  list: { id: "single", servers: ["a"], durable: 1, quorum: 1 },
  maxValidityMs: 60_000,
  clockSkewMs: 1_000,
  quarantineMs: 62_000,
  tokenRetentionMs: 3_600_000,
  restartGuard: "on",
});
const listed = await session.list({ prefix: "report", cursor: undefined, pageSize: 10 });
const { server } = await session.checkHealth();
// Another process in a long write.
const writer = new DatabaseSync(path);
writer.exec("BEGIN IMMEDIATE");
const busy = session.raiseCounter("report 🔒\0", second.token + 1).catch((error) => error.code);
setTimeout(() => writer.exec("COMMIT"), 100);
const raised = await busy;
process.stdout.write(
  JSON.stringify({
    held,
    released,
    increasing: second.token > first.token,
    listed: listed.keys,
    server,
    raised: raised === second.token + 1,
    secondReleased: await second.release(),
  }),
);
await session.close();
await one.close();
await other.close();
writer.close();
database.close();
