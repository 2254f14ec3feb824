/**
 * etcd3's own lock, for comparison: a client with default settings that takes free keys as often as a host
 * does.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { Etcd3 } from "etcd3";
import type { Kit } from "../../tools/kit.js";
import { STEP_MS } from "../patroni/host.js";
import { MACHINES } from "./network.js";

/** etcd3 sets no deadline, so a call to a frozen member would last as long as the fault. */
const GIVE_UP_MS = 2_000;

/** Returns the growing list of the times at which it got a lock. */
export function startEtcd3Lock(name: string, after: Kit["after"]): readonly number[] {
  const client = new Etcd3({ hosts: MACHINES.map(({ address }) => `http://${address}:2379`) });
  const grantsMs: number[] = [];
  let isStopped = false;
  after(() => {
    isStopped = true;
    client.close();
  });

  async function repeat(): Promise<void> {
    for (let attempt = 1; !isStopped; attempt++) {
      const locked = client.lock(`${name}-${attempt}`).do(() => grantsMs.push(performance.now()));
      // Errors are expected, and show as a gap between the grants.
      await Promise.race([locked.catch(() => undefined), sleep(GIVE_UP_MS)]);
      await sleep(STEP_MS);
    }
  }
  void repeat();
  return grantsMs;
}
