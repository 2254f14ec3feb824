/** What a short script does in place of `quorum-lock run KEY…` or `quorum-lock list`. */
import { execFileSync } from "node:child_process";
import { createRequire } from "node:module";
import { scanEverywhere, setEverywhere } from "./bare.mjs";

// The CLI loads its driver in this way too, which is faster than an import.
const { Redis } = createRequire(import.meta.url)("ioredis");
const clients = process.env["QUORUM_LOCK_BACKENDS"].split(",").map((url) => new Redis(url));
const [command, ...keys] = process.argv.slice(2);

if (command === "list") console.log((await scanEverywhere(clients)).join("\n"));
else {
  const releases = await Promise.all(keys.map((key) => setEverywhere(clients, key)));
  execFileSync("true");
  await Promise.all(releases.map((release) => release()));
}
for (const client of clients) client.disconnect();
