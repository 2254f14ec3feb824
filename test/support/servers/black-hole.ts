// A loopback port on which a connection never opens and never fails, as on a host that is switched off.
import { once } from "node:events";
import { connect } from "node:net";
import { Worker } from "node:worker_threads";

const BACKLOG = 1;

/** The thread listens, and then blocks, so it accepts nothing. */
const LISTENER = `
  const { parentPort, workerData } = require("node:worker_threads");
  require("node:net").createServer().listen(workerData, () => {
    parentPort.postMessage("listening");
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
  });`;

/** Linux drops new connections' packets once a listener's queue holds one more than its backlog. */
export async function startBlackHole(port: number): Promise<{ stop(): Promise<unknown> }> {
  const address = { host: "127.0.0.1", port };
  const thread = new Worker(LISTENER, { eval: true, workerData: { ...address, backlog: BACKLOG } });
  await once(thread, "message");

  const queued = Array.from({ length: BACKLOG + 1 }, () => connect(address));
  await Promise.all(queued.map((socket) => once(socket, "connect")));
  return {
    stop() {
      for (const socket of queued) socket.destroy();
      return thread.terminate();
    },
  };
}
