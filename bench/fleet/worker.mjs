/**
 * A process that runs many hosts of a fleet. Its parent calls the functions in `CALLS`, and ends it by
 * killing it.
 */
import { Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { HOSTS } from "./hosts.mjs";

const hosts = [];
/** The calls that have neither got their lock nor failed yet. */
const waiting = new Set();
let tally = newTally();

function newTally() {
  return { requests: 0, failures: 0, waitsMs: [], unfinishedMs: [] };
}

// A request is one write to a socket, which can be counted in the same way for every library.
for (const method of ["_write", "_writev"]) {
  const write = Socket.prototype[method];
  Socket.prototype[method] = function (...args) {
    if (this.remotePort !== undefined) tally.requests++;
    return write.apply(this, args);
  };
}

async function callOnce(host, { kind = "lock", key, holdMs = 0 }) {
  const call = { since: performance.now() };
  waiting.add(call);
  try {
    await host[kind](key, async () => {
      waiting.delete(call);
      tally.waitsMs.push(performance.now() - call.since);
      if (holdMs > 0) await sleep(holdMs * (0.5 + Math.random()));
    });
  } catch {
    tally.failures++;
    if (waiting.delete(call)) tally.unfinishedMs.push(performance.now() - call.since);
  }
}

async function callForever(host, plan) {
  for (;;) await callOnce(host, plan);
}

const CALLS = {
  async openHosts({ library, urls, count }) {
    while (hosts.length < count)
      hosts.push(await HOSTS[library](urls, `host-${process.pid}-${hosts.length}`));
  },

  /** Each host asks again as soon as it has released. */
  contend(plan) {
    for (const host of hosts) void callForever(host, plan);
  },

  /** What has happened since the last report. */
  report() {
    const report = tally;
    for (const { since } of waiting) report.unfinishedMs.push(performance.now() - since);
    tally = newTally();
    return report;
  },
};

process.on("disconnect", () => process.exit());
process.on("message", async ({ call, argument }) => process.send({ result: await CALLS[call](argument) }));
