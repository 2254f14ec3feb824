/**
 * Three machines, each a Linux network namespace, with this process as the router between them. It changes
 * the routes and mounts of this process, so it must run under `unshare --net --mount`.
 *
 * Proxies couldn't isolate a member: they can't tell which peer a connection comes from, and Consul also uses
 * UDP.
 */
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";

export interface Machine {
  /** Also the name of its namespace. */
  readonly name: string;
  readonly address: string;
  /** This process's address on the link to the machine. All machines can reach it. */
  readonly gateway: string;
}

export const MACHINES: readonly Machine[] = [1, 2, 3].map((n) => ({
  name: `member-${n}`,
  address: `10.78.${n}.2`,
  gateway: `10.78.${n}.1`,
}));

export function buildNetwork(): void {
  // `ip netns` keeps its namespaces in /run. On a mount of our own, they end with this process.
  execFileSync("mount", ["-t", "tmpfs", "tmpfs", "/run"]);
  writeFileSync("/proc/sys/net/ipv4/ip_forward", "1");
  ip("link set lo up");

  for (const { name, address, gateway } of MACHINES) {
    ip(`netns add ${name}`);
    ip(`link add ${name} type veth peer name eth0 netns ${name}`);
    ip(`address add ${gateway}/24 dev ${name}`);
    ip(`link set ${name} up`);
    ip(`-netns ${name} address add ${address}/24 dev eth0`);
    ip(`-netns ${name} link set eth0 up`);
    ip(`-netns ${name} link set lo up`);
    ip(`-netns ${name} route add default via ${gateway}`);
  }
}

/**
 * Silently drops all packets between this machine and the other two. Returns a function that ends the
 * partition.
 */
export function isolate({ address }: Machine): () => void {
  const peers = MACHINES.map((each) => each.address).filter((each) => each !== address);
  const routes = peers.flatMap((peer) => [`from ${address} to ${peer}`, `from ${peer} to ${address}`]);
  for (const route of routes) ip(`rule add ${route} blackhole`);
  return () => {
    for (const route of routes) ip(`rule delete ${route} blackhole`);
  };
}

function ip(command: string): void {
  execFileSync("ip", command.split(" "));
}
