/**
 * A running cluster of three members, each on a machine of its own, and the faults that a member can suffer.
 */
import { copyFileSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { resolveServer, type ResolvedServer } from "../../../scripts/servers.mjs";
import type { Kit } from "../../support/kit.js";
import { logOf, startBody, type Body } from "../../support/servers/server-body.js";
import { waitUntil } from "../../support/servers/wait-until.js";
import { STEP_MS } from "../patroni/host.js";
import { WAITING } from "../patroni/workload.js";
import { buildNetwork, isolate, MACHINES, type Machine } from "./network.js";
import type { ClusterServer, Fault } from "./play.mjs";
import { PRODUCTS } from "./products.js";

export interface Cluster {
  /** The backend's URL, for the host with this index. */
  readonly urlFor: (host: number) => string;
  /** Waits until one member leads and the other two follow. Resolves to the leader. */
  untilHealthy(): Promise<Member>;
  /** Resolves to the time at which the other two members first commit a plain write. */
  untilCommittingWithout(leader: Member): Promise<number>;
}

interface Member extends Machine {
  /** Resolves to a function that ends the fault. */
  suffer(fault: Fault): Promise<() => Promise<void>>;
}

/** When the cluster stops, its logs are copied to `folder`. */
export async function startCluster(
  server: ClusterServer,
  folder: string,
  after: Kit["after"],
): Promise<Cluster> {
  const product = PRODUCTS[server];
  const found = await resolveServer(server);
  if ("missing" in found) throw new Error(found.missing);
  if (found.origin === "docker") throw new Error(`a cluster needs the packages of ${server}, not its image`);
  buildNetwork();

  function newFolder(name: string): string {
    const dir = mkdtempSync(join(tmpdir(), "quorum-lock-server-"));
    after(() => rmSync(dir, { recursive: true, force: true }));
    after(() => copyFileSync(logOf(dir), join(folder, `${name}.log`)));
    return dir;
  }

  async function start(program: ResolvedServer, args: readonly string[], dir: string): Promise<Body> {
    const body = await startBody({ server: program, args, env: {}, dir });
    after(() => body.kill());
    return body;
  }

  const members: Member[] = [];
  for (const machine of MACHINES) {
    const dir = newFolder(machine.name);
    const args = ["netns", "exec", machine.name, found.command, ...found.args];
    const program = { ...found, command: "ip", args };
    const launch = (): Promise<Body> => start(program, product.member(machine, dir, found), dir);
    let body = await launch();
    members.push({
      ...machine,
      async suffer(fault) {
        switch (fault) {
          case "killed":
            await body.kill();
            return async () => void (body = await launch());
          case "frozen":
            await body.freeze();
            return () => body.thaw();
          case "isolated": {
            const reconnect = isolate(machine);
            // This rejects unless clients can still reach the member.
            await product.roleOf(machine);
            return async () => reconnect();
          }
        }
      },
    });
  }

  // The hosts run in this process, so their addresses are its own.
  const hostAddresses = MACHINES.map(({ gateway }) => gateway);
  if (product.agent !== undefined) {
    for (const address of hostAddresses) {
      const dir = newFolder(`agent-${address}`);
      await start(found, product.agent(address, dir), dir);
    }
  }

  await waitUntil({ what: "the cluster is formed", ...WAITING }, async () => {
    await product.bootstrap?.();
    return true;
  });

  return {
    urlFor: (host) => product.url(hostAddresses[host] as string),
    async untilHealthy() {
      let leader: Member | undefined;
      await waitUntil({ what: "one leader and two followers", ...WAITING }, async () => {
        const roles = await Promise.all(members.map((member) => product.roleOf(member)));
        leader = members[roles.indexOf("leader")];
        return roles.toSorted().join() === "follower,follower,leader";
      });
      return leader as Member;
    },
    async untilCommittingWithout(leader) {
      const others = members.filter((member) => member !== leader);
      const commitsMs: number[] = [];
      const write = async (member: Member): Promise<void> => {
        // Writes are expected to fail until there is a new leader.
        if (await product.canCommit(member).catch(() => false)) commitsMs.push(performance.now());
      };
      const what = `a write commits without ${leader.name}`;
      await waitUntil({ what, ...WAITING, intervalMs: STEP_MS }, async () => {
        // They aren't awaited, because a write that hangs would make the outage look longer.
        for (const member of others) void write(member);
        return commitsMs.length > 0;
      });
      return Math.min(...commitsMs);
    },
  };
}
