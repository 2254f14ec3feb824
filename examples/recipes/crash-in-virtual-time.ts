import assert from "node:assert/strict";
import { createLocker } from "quorum-lock";
import { memory } from "quorum-lock/memory";
import { createVirtualTime } from "quorum-lock/testing";

const time = createVirtualTime({ seed: 1 });
const backends = [memory({ clock: time.backendClock() })];
const host = time.process();
const crashed = createLocker({ backends, ttlMs: 30_000, system: host });
const next = createLocker({ backends, waitMs: 60_000, system: time.process() });

await time.until(crashed.acquire("report"), { limitMs: 1_000 });
host.crash();

await time.until(next.acquire("report"), { limitMs: 60_000 });
assert.ok(time.trueMs() >= 30_000);
