/**
 * One of the replicas leads. When its pod ends, or loses its network, another one takes over.
 * kubernetes-leader.yaml is the Deployment.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { openLocker } from "quorum-lock/config";

const name = process.env.HOSTNAME ?? `process ${process.pid}`;
const locker = await openLocker();

// Kubernetes sends SIGTERM before it ends a pod.
const stopping = new AbortController();
process.once("SIGTERM", () => stopping.abort());

// Waits for as long as somebody else leads, and again after a loss.
await locker.runAsLeader("leader", { signal: stopping.signal }, async ({ signal }) => {
  console.log(`${name} leads`);
  while (!signal.aborted) {
    await sleep(1_000, undefined, { signal }).catch(() => undefined);
  }
  console.log(`${name} leads no more`);
});

await locker.close();
