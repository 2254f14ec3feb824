/** Spreads keys over several quorums. docs/operating/scaling.md explains it. */
import { createHash } from "node:crypto";
import { createLocker, type Locker } from "quorum-lock";
import { memory } from "quorum-lock/memory";

const open = () => createLocker({ backends: [memory(), memory(), memory()] });
const lockers = new Map([
  ["locks-1", open()],
  ["locks-2", open()],
]);

/** The locker with the highest score owns the key. Adding a locker only moves keys to that locker. */
function lockerFor(key: string): Locker {
  const score = (name: string) => createHash("sha256").update(`${name} ${key}`).digest("hex");
  const [[, first]] = [...lockers].sort(([a], [b]) => (score(a) < score(b) ? 1 : -1));
  return first;
}

await lockerFor("invoice:42").withLock("invoice:42", (lease) => console.log(`token ${lease.token}`));
for (const locker of lockers.values()) await locker.close();
