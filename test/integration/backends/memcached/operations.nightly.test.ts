/** memcached with the documented flags holds as many keys as the storage benchmark has measured. */
import { randomUUID } from "node:crypto";
import { expect, onTestFinished, test } from "vitest";
import benchmarks from "../../../../bench/results.json" with { type: "json" };
import { openLocker } from "../../../../src/config/index.js";
import type { Locker } from "../../../../src/index.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { startMemcached } from "../../../support/servers/start-memcached.js";
import { readExample } from "../../../package/examples/add-examples.js";

const NAME = "memcached-1.6.38";
const AT_ONCE = 200;
const MEMORY_MIB = 32;

async function start(args: readonly string[]): Promise<Locker> {
  const server = await startMemcached(NAME, { args });
  onTestFinished(() => server.stop());
  const locker = await openLocker({ file: false, env: {}, backends: [server.url] });
  onTestFinished(async () => void (await locker.close()));
  locker.on("warning", () => undefined);
  await locker.admin.bootstrap();
  return locker;
}

async function storageLevel(locker: Locker): Promise<string | undefined> {
  const [{ health } = {}] = await locker.admin.checkHealth();
  const storage =
    health?.kind === "reply" ? health.reply.findings.find(({ topic }) => topic === "storage") : undefined;
  return storage?.rejectsWrites === true ? "full" : storage?.level;
}

await describeWithServer(NAME, "memcached with the documented settings", () => {
  test("holds as many keys as the checklist says, and is a problem before it is full", async () => {
    const [, ...args] = readExample("backends/memcached.sh").trim().split(" ");
    const [, bytesPerLock] = benchmarks.storage.rows.find(([server]) => server === "memcached") ?? [];
    const promised = (MEMORY_MIB * 2 ** 20) / Number(bytesPerLock);
    const locker = await start([...args, "-m", String(MEMORY_MIB)]);

    let keys = 0;
    const levels = new Set<string | undefined>();
    const isRejected = (): Promise<boolean> =>
      locker
        .withLock(`order:${randomUUID()}`, { waitMs: 0 }, () => false)
        .catch((error: Error) => error.message.includes("out of memory"));
    for (let isFull = false; !isFull; keys += AT_ONCE) {
      if (keys % (50 * AT_ONCE) === 0) levels.add(await storageLevel(locker));
      isFull = (await Promise.all(Array.from({ length: AT_ONCE }, isRejected))).includes(true);
    }

    expect([...levels].slice(0, 2)).toEqual(["good", "problem"]);
    expect(await storageLevel(locker)).toBe("full");
    // Our other records take a page of 1 MiB in four other size classes. One of them is the blank record.
    expect(keys / promised, `${keys} keys fit`).toBeGreaterThan((MEMORY_MIB - 4) / MEMORY_MIB);
    expect(keys / promised, `${keys} keys fit`).toBeLessThan(1);
  }, 600_000);
});
