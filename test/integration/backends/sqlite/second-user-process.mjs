// Tries to lock while some of the files are closed to this user, and again once they are open.
import { chmodSync, chownSync } from "node:fs";
import { dirname } from "node:path";
import { openLocker } from "quorum-lock/config";

const [path, mode, ...suffixes] = process.argv.slice(2);
const NOBODY = 65_534;
const open = (url) => openLocker({ backends: [url], file: false, env: {} });
const outcomeOf = (locking) =>
  locking.then(
    () => "ran",
    ({ message }) => message,
  );

// Permissions don't apply to root. Another user may be unable to read the modules, so they are loaded first.
if (process.getuid() === 0) {
  await (await open(`sqlite:${path}.other`)).close();
  for (const each of [dirname(path), path, `${path}-wal`, `${path}-shm`]) chownSync(each, NOBODY, NOBODY);
  process.setuid(NOBODY);
}

let locker;
async function lock() {
  locker ??= await open(`sqlite:${path}`);
  await locker.withLock("k", { waitMs: 1_000 }, () => undefined);
}

for (const suffix of suffixes) chmodSync(path + suffix, mode);
const denied = await outcomeOf(lock());
for (const suffix of suffixes) chmodSync(path + suffix, "644");
console.log(JSON.stringify({ denied, allowed: await outcomeOf(lock()) }));
