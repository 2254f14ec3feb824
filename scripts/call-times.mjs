/**
 * The table in docs/locking/timeouts.md of how long a call takes, measured on the built package in virtual
 * time.
 */
import { memory } from "../dist/backends/memory.js";
import { createLocker } from "../dist/index.js";
import { createVirtualTime, faulty } from "../dist/testing/index.js";

const ONE_WAY_MS = 0.5;
const LIMIT = { limitMs: 600_000 };

const WAITS = { "`tryWithLock`": 0, "`waitMs: 500`": 500, "the default wait": undefined };
const SITUATIONS = {
  "The key is free": {},
  "The key is held": { isHeld: true },
  "One server hangs, and the key is free": { fault: "hang", servers: 1 },
  "One server hangs, and the key is held": { fault: "hang", servers: 1, isHeld: true },
  "A majority hangs for three seconds": { fault: "hang", servers: 2, forMs: 3_000 },
  "A majority hangs indefinitely": { fault: "hang", servers: 2 },
  "A majority refuses connections": { fault: "kill", servers: 2 },
};

/** The first row is the heading. */
export async function callTimeRows() {
  const rows = [["situation", ...Object.keys(WAITS)]];
  for (const [name, situation] of Object.entries(SITUATIONS)) {
    const row = [name];
    for (const waitMs of Object.values(WAITS)) row.push(await measure(situation, waitMs));
    rows.push(row);
  }
  return rows;
}

async function measure({ isHeld, fault, servers = 0, forMs }, waitMs) {
  const time = createVirtualTime({ seed: 1, drain: () => new Promise(setImmediate) });
  const backends = ["a", "b", "c"].map((name) => memory({ name, clock: time.backendClock() }));
  const [holder, caller] = [await connect(time, backends), await connect(time, backends)];
  if (isHeld) await time.until(holder.locker.acquire("key"), LIMIT);
  await time.advance(100);

  for (const link of caller.links.slice(0, servers)) {
    link[fault]();
    if (forMs !== undefined) void time.sleep(forMs).then(() => link.resume());
  }

  const startedMs = time.trueMs();
  const call = caller.locker.acquire("key", { waitMs }).then(
    () => "lock",
    ({ code }) => `\`${code}\``,
  );
  const outcome = await time.until(call, LIMIT);
  const tookMs = time.trueMs() - startedMs;
  return `${outcome}, ${tookMs < 100 ? `${Math.round(tookMs)} ms` : `${(tookMs / 1_000).toFixed(1)} s`}`;
}

/** A client that has used its servers before. */
async function connect(time, backends) {
  const links = backends.map((backend) => faulty(backend, { sleep: time.sleep, random: time.random }));
  for (const link of links)
    link.setDelay({ toMs: [ONE_WAY_MS, ONE_WAY_MS], backMs: [ONE_WAY_MS, ONE_WAY_MS] });

  const locker = createLocker({ backends: links, system: time.process() });
  // The warnings about long waits are expected.
  locker.on("warning", () => undefined);
  await time.until(
    locker.withLock("warm-up", () => undefined),
    LIMIT,
  );
  return { locker, links };
}
