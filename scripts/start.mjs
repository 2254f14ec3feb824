/** `npm start`: runs the demo under a lock on this host, so that it also shows `quorum-lock run`. */
import { spawnSync } from "node:child_process";
import { fileURLToPath } from "node:url";

const cli = fileURLToPath(new URL("../dist/bin/main.js", import.meta.url));
const demo = [cli, "demo", ...process.argv.slice(2)];
const demoUnderLock = [cli, "run", "--key", "quorum-lock-demo", "--", process.execPath, ...demo];

// Ctrl-C reaches the child too. Without a listener, the prompt would return while the child is still printing.
process.on("SIGINT", () => undefined);

// `run` is not supported on Windows.
const args = process.platform === "win32" ? demo : demoUnderLock;
process.exitCode = spawnSync(process.execPath, args, { stdio: "inherit" }).status ?? 1;
