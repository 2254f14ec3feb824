/**
 * Leaves "prepare" out of the tarball's package.json. Only a checkout needs that script, but npm asks everyone who installs a
 * tarball to approve it. npm can only pack the file that is on disk, so "prepack" removes the entry, and "postpack" puts it back.
 */
import { readFileSync, writeFileSync } from "node:fs";

const file = new URL("../package.json", import.meta.url);
const manifest = JSON.parse(readFileSync(file, "utf8"));

if (process.argv[2] === "before") {
  // The build comes first, so that a failure or a Ctrl-C during it leaves package.json as it was.
  await import("./prepare.mjs");
  delete manifest.scripts.prepare;
} else {
  manifest.scripts.prepare = "node scripts/prepare.mjs";
}
writeFileSync(file, `${JSON.stringify(manifest, undefined, 2)}\n`);
