/** Builds the site once before its tests. With QL_SITE_BUILT=1 they use the last build. */
import { execFileSync } from "node:child_process";
import { fileURLToPath } from "node:url";

export default function setup(): void {
  if (process.env["QL_SITE_BUILT"] === "1") return;
  const cwd = fileURLToPath(new URL("../../..", import.meta.url));
  execFileSync("npm", ["run", "--silent", "site"], { cwd, stdio: "pipe" });
}
