// `node blocked-process.mjs URL TTL_MS`. Takes a lock, prints its token, and blocks the event loop until its
// input is closed. It then prints the error of the call.
import { readFileSync, writeSync } from "node:fs";
import { openLocker } from "../../../../dist/config/index.js";

const [url, ttlMs] = process.argv.slice(2);
const locker = await openLocker({ file: false, env: {}, backends: [url] });
locker.on("warning", () => undefined);

const error = await locker
  .withLock("report", { ttlMs: Number(ttlMs) }, ({ token }) => {
    writeSync(1, `${token}\n`);
    readFileSync(0);
  })
  .catch((thrown) => thrown);
console.log(JSON.stringify({ code: error?.code, message: error?.message }));
await locker.close();
