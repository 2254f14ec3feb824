/**
 * Elects a leader among the replicas. If its pod stops or loses its network, another replica takes over. See
 * kubernetes-leader.yaml for the Deployment.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { openLocker } from "quorum-lock/config";

const name = process.env.HOSTNAME ?? `process ${process.pid}`;
const locker = await openLocker();

// Kubernetes sends SIGTERM before it stops a pod.
const stopping = new AbortController();
process.once("SIGTERM", () => stopping.abort());

// Waits until this replica is elected, and rejoins the election if it loses leadership or the function throws.
await locker.runAsLeader("leader", { signal: stopping.signal }, async ({ signal }) => {
  console.log(`${name} leads`);
  while (!signal.aborted) {
    await sleep(1_000, undefined, { signal }).catch(() => undefined);
  }
  console.log(`${name} stepped down`);
});

await locker.close();
