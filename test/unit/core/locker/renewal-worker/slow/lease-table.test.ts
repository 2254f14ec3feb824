import { once } from "node:events";
import { Worker } from "node:worker_threads";
import { expect, onTestFinished, test } from "vitest";
import {
  LeaseTable,
  type RenewedLease,
} from "../../../../../../src/core/locker/renewal-worker/lease-table.js";
import { instant } from "../../../../../../src/core/protocol/time.js";

const LOCKER = 7;
const LEASE: RenewedLease = {
  key: "job",
  owner: "0123456789abcdef:web%201",
  token: 1_796_000_000_000_000n,
  ttlMs: 10_000,
  maxBlockMs: 600_000,
};

test("the other thread sleeps while the table is empty, and a new lease wakes it", async () => {
  const table = new LeaseTable();
  table.add(LOCKER, LEASE, instant(1))?.leave();
  const built = new URL("../../../../../../dist/core/locker/renewal-worker/lease-table.js", import.meta.url);
  const script = `
    import { parentPort, workerData } from "node:worker_threads";
    import { LeaseTable } from "${built.href}";
    const table = new LeaseTable(workerData);
    const { wait } = Atomics;
    Atomics.wait = (...args) => (parentPort.postMessage("sleeping"), wait(...args));
    table.waitForLease();
    table.waitForLease();
    parentPort.postMessage([...table.held(0)].length);`;
  const worker = new Worker(new URL(`data:text/javascript,${encodeURIComponent(script)}`), {
    workerData: table.memory,
    execArgv: [],
  });
  onTestFinished(async () => void (await worker.terminate()));

  expect(await once(worker, "message")).toEqual(["sleeping"]);
  table.add(LOCKER, LEASE, instant(1));
  expect(await once(worker, "message")).toEqual([1]);
});
