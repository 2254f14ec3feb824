/** The code of README.md and docs/start.md. */
import { readFileSync } from "node:fs";
import { root } from "./installed.js";

export const QUORUM = ["redis-7", "etcd-3.5", "memcached-1.6.38"] as const;
const STOCK_PORTS = ["6379", "2379", "11211"];

/** A file of the repository, with `ports` in place of the usual ones of {@link QUORUM}. */
function withPorts(file: string, ports: readonly number[]): string {
  return readFileSync(root + file, "utf8").replaceAll(/\b\d+\b/g, (number) =>
    String(ports[STOCK_PORTS.indexOf(number)] ?? number),
  );
}

/** A page's blocks in one language. */
export function blocksOf(page: string, language: string, ports: readonly number[]): readonly string[] {
  const text = withPorts(page, ports);
  const blocks = [...text.matchAll(/^```(\w+)\n(.*?)^```$/gms)].filter((block) => block[1] === language);
  return blocks.map((block) => block[2] ?? "");
}
