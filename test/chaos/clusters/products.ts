/** How each product runs as a cluster of three. All keep their default timing and their usual ports. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ResolvedServer } from "../../../scripts/servers.mjs";
import { adminCommand } from "../../support/servers/mongodb-replica-set.js";
import { probeTimeoutMs } from "../../support/servers/start-options.js";
import { programOf } from "../../support/servers/start-zookeeper.js";
import { textCall } from "../../support/servers/text-call.js";
import { MACHINES, type Machine } from "./network.js";
import type { ClusterServer } from "./play.mjs";

/** What a member believes. An isolated member may still believe that it is the leader. */
type Role = "leader" | "follower" | "neither";

export interface Product {
  /** The arguments of a member. Writes any configuration files to `dir`. */
  member(machine: Machine, dir: string, found: ResolvedServer): readonly string[];
  /** The arguments of a local agent, where each host has one. */
  agent?(address: string, dir: string): readonly string[];
  /** Forms the cluster, where the members don't do that themselves. Rejects until they have started. */
  bootstrap?(): Promise<unknown>;
  /** Rejects if the member doesn't answer. */
  roleOf(machine: Machine): Promise<Role>;
  /** Whether a plain write through this member commits. May reject instead of resolving to false. */
  canCommit(machine: Machine): Promise<boolean>;
  /** The URL that the adapter's page recommends, for a host with this address. */
  url(hostAddress: string): string;
}

const ADDRESSES = MACHINES.map(({ address }) => address);
const WRITE_TIMEOUT_MS = 5_000;

const etcd: Product = {
  member: ({ name, address }, dir) => [
    `--name=${name}`,
    `--data-dir=${join(dir, "data")}`,
    `--listen-client-urls=http://${address}:2379`,
    `--advertise-client-urls=http://${address}:2379`,
    `--listen-peer-urls=http://${address}:2380`,
    `--initial-advertise-peer-urls=http://${address}:2380`,
    `--initial-cluster=${MACHINES.map((each) => `${each.name}=http://${each.address}:2380`).join()}`,
  ],
  async roleOf({ address }) {
    const metrics = await get(`http://${address}:2379/metrics`);
    if (/^etcd_server_is_leader 1$/m.test(metrics)) return "leader";
    return /^etcd_server_has_leader 1$/m.test(metrics) ? "follower" : "neither";
  },
  canCommit: ({ address }) => isAccepted("POST", `http://${address}:2379/v3/kv/put`, { key: btoa("probe") }),
  url: () => `etcd://${ADDRESSES.join()}`,
};

const mongodb: Product = {
  member: ({ address }, dir) => [
    "--replSet=main",
    `--bind_ip=${address}`,
    "--nounixsocket",
    `--dbpath=${dir}`,
    "--oplogSize=100",
    "--wiredTigerCacheSizeGB=0.25",
    "--quiet",
  ],
  bootstrap() {
    const members = ADDRESSES.map((host, _id) => ({ _id, host }));
    return adminCommand({ url: `mongodb://${ADDRESSES[0]}` }, { replSetInitiate: { _id: "main", members } });
  },
  async roleOf({ address }) {
    const hello = await adminCommand({ url: `mongodb://${address}` }, { hello: 1 });
    if (hello["isWritablePrimary"] === true) return "leader";
    return hello["secondary"] === true && "primary" in hello ? "follower" : "neither";
  },
  async canCommit({ address }) {
    const writeConcern = { w: "majority", wtimeout: WRITE_TIMEOUT_MS };
    const reply = await adminCommand(
      { url: `mongodb://${address}` },
      { insert: "probe", documents: [{}], writeConcern },
    );
    return reply["n"] === 1 && !("writeConcernError" in reply);
  },
  url: () => `mongodb://${ADDRESSES.join()}/?replicaSet=main`,
};

const zookeeper: Product = {
  member({ address }, dir, found) {
    const settings = [
      // ZooKeeper has no defaults for the limits. These are from its sample configuration.
      "tickTime=2000",
      "initLimit=10",
      "syncLimit=5",
      `dataDir=${dir}`,
      "clientPort=2181",
      "admin.enableServer=false",
      ...ADDRESSES.map((each, id) => `server.${id}=${each}:2888:3888`),
    ];
    writeFileSync(join(dir, "zoo.cfg"), settings.join("\n"));
    writeFileSync(join(dir, "myid"), String(ADDRESSES.indexOf(address)));
    return [...programOf(found, "quorum.QuorumPeerMain"), join(dir, "zoo.cfg")];
  },
  async roleOf({ address }) {
    const status = await textCall({ host: address, port: 2181, timeoutMs: probeTimeoutMs }, "srvr");
    if (status.includes("Mode: leader")) return "leader";
    return status.includes("Mode: follower") ? "follower" : "neither";
  },
  // It only reports this role once a majority has caught up with it.
  canCommit: async (machine) => (await zookeeper.roleOf(machine)) === "leader",
  url: () => `zookeeper://${ADDRESSES.join()}`,
};

const consul: Product = {
  member: ({ address }, dir) => [...consulAgent(address, dir), "-server", "-bootstrap-expect=3"],
  agent: consulAgent,
  async roleOf({ address }) {
    const { Stats } = JSON.parse(await get(`http://${address}:8500/v1/agent/self`)) as {
      Stats: { consul: { leader: string; leader_addr: string } };
    };
    if (Stats.consul.leader === "true") return "leader";
    return Stats.consul.leader_addr === "" ? "neither" : "follower";
  },
  canCommit: ({ address }) => isAccepted("PUT", `http://${address}:8500/v1/kv/probe`, {}),
  url: (hostAddress) => `consul://${hostAddress}`,
};

export const PRODUCTS: Readonly<Record<ClusterServer, Product>> = {
  "etcd-3.5": etcd,
  "mongodb-8": mongodb,
  "zookeeper-3.9": zookeeper,
  consul,
};

function consulAgent(address: string, dir: string): readonly string[] {
  return [
    "agent",
    `-node=node-${address.replaceAll(".", "-")}`,
    `-data-dir=${join(dir, "data")}`,
    `-bind=${address}`,
    `-client=${address}`,
    "-hcl=disable_update_check=true",
    ...ADDRESSES.map((each) => `-retry-join=${each}`),
    "-retry-interval=1s",
  ];
}

async function isAccepted(method: string, url: string, body: object): Promise<boolean> {
  const signal = AbortSignal.timeout(WRITE_TIMEOUT_MS);
  return (await fetch(url, { method, body: JSON.stringify(body), signal })).ok;
}

async function get(url: string): Promise<string> {
  return (await fetch(url, { signal: AbortSignal.timeout(probeTimeoutMs) })).text();
}
