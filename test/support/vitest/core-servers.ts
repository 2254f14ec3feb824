/** Finds the servers of `npm test` once, so that no worker waits for a source that has already failed. */
import type { TestProject } from "vitest/node";
import { CONTAINERS_FIRST, findServers } from "../../../scripts/servers.mjs";
import { coreServers } from "../../../scripts/servers/recipes.mjs";

export default async function setup({ config }: TestProject): Promise<void> {
  // The longer runs have already found all of their servers.
  if (process.env["QL_RESOLVED"] !== undefined) return;

  // Not on stdout, where a reporter may print JSON.
  console.error("Finding the servers that the tests need (downloads stay in .cache/servers):");
  const answers = await findServers([...coreServers.keys()], CONTAINERS_FIRST, console.error);
  config.env = { ...config.env, QL_RESOLVED: JSON.stringify([...answers]) };
}
