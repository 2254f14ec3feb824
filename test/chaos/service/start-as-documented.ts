import { onTestFinished } from "vitest";
import { blocksOf, type QUORUM } from "../../docs/package/first-pages.js";
import { startServer, type RunningServer } from "../../tools/servers/start-server.js";

const COMPACTION = "3s";

/** With the flags of the start page that concern storage. The harness chooses ports and folders. */
export async function startAsDocumented(name: (typeof QUORUM)[number]): Promise<RunningServer> {
  const lines = blocksOf("docs/start.md", "sh", []).join("").split("\n");
  const command = lines.find((line) => line.startsWith(name.replace(/-.*/, ""))) ?? "";
  const flags = command.match(/--maxmemory \S+|--auto-compaction\S+|-m \d+|-[MF]\b/g) ?? [];
  const args = flags.flatMap((flag) => flag.replace("=1h", `=${COMPACTION}`).split(" "));

  const server = await startServer(name, {
    args: name === "redis-7" ? [...args, "--appendonly", "no"] : args,
  });
  onTestFinished(() => server.stop());
  return server;
}
