/**
 * Leaves two entries that only a checkout needs out of the tarball's package.json. npm would ask everyone who
 * installs it to approve "prepare", and Yarn 1 would warn about "workspaces". npm can only pack the file that
 * is on disk, so "prepack" removes them, and "postpack" puts them back.
 */
import { readFileSync, writeFileSync } from "node:fs";

const file = new URL("../package.json", import.meta.url);
const manifest = JSON.parse(readFileSync(file, "utf8"));

if (process.argv[2] === "before") {
  // The build comes first, so that a failure or a Ctrl-C during it leaves package.json as it was.
  await import("./prepare.mjs");
  delete manifest.scripts.prepare;
  delete manifest.workspaces;
} else {
  manifest.scripts.prepare = "node scripts/prepare.mjs";
  manifest.workspaces = ["test/extras"];
}
writeFileSync(file, `${JSON.stringify(manifest, undefined, 2)}\n`);
