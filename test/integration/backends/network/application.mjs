// A process with a locker, which does what the test says: `node application.mjs URL...`.
import { lookup } from "node:dns/promises";
import { openLocker } from "../../../../dist/config/index.js";

const locker = await openLocker({ file: false, env: {}, backends: process.argv.slice(2) });
locker.on("warning", () => undefined);
const calls = {
  lock: (key, options) => locker.withLock(key, options, () => "granted"),
  state: async (key) => (await locker.admin.inspect(key)).state,
  lookup: async (name) => (await lookup(name)).address,
  close: async () => (await locker.close(), "closed"),
};

process.on("message", async ([call, ...args]) => {
  process.send(await calls[call](...args).catch((error) => error.message));
  // Only the locker could keep this process alive now.
  if (call === "close") process.disconnect();
});
process.send("ready");
