/**
 * `npm run check`: checks types, lint, formatting, unused code, planted bugs, the packed package, the
 * generated docs and the API report in parallel.
 */
import { spawn } from "node:child_process";
import { mkdirSync, readFileSync, rmSync } from "node:fs";
import { fileURLToPath } from "node:url";

const root = fileURLToPath(new URL("..", import.meta.url));
const { name, version } = JSON.parse(readFileSync(`${root}package.json`, "utf8"));
const folder = `.cache/check-${process.pid}`;
const tarball = `${folder}/${name}-${version}.tgz`;
const failed = [];

// Otherwise the type check and the build would both write lua.ts, and one could read it half written.
await import("./embed-lua.mjs");
mkdirSync(`${root}${folder}`, { recursive: true });
await Promise.all([
  run("npm run types"),
  run("npm run format:check"),
  run("node scripts/check-planted.mjs"),
  run("npm run build").then(checkBuilt),
]);
rmSync(`${root}${folder}`, { recursive: true, force: true });
console.log(failed.length === 0 ? "\nAll passed." : `\nFailed: ${failed.join(", ")}`);
process.exitCode = failed.length === 0 ? 0 : 1;

async function checkBuilt(isBuilt) {
  if (!isBuilt) return;
  // These two follow imports into dist/, and would report different problems without it.
  const lint = run("npm run lint");
  const unused = run("npm run unused");
  const docs = run("node scripts/docs.mjs --check");
  const api = run("node scripts/api-report.mjs --check");
  // Without --ignore-scripts, "prepare" would build again.
  const isPacked = await run(`npm pack --ignore-scripts --silent --pack-destination ${folder}`);
  if (isPacked) await Promise.all([run(`npx publint run ${tarball} --strict`), run(`npx attw ${tarball}`)]);
  await Promise.all([docs, api, lint, unused]);
}

/**
 * Buffers the command's output until it exits, so that parallel commands don't interleave. Resolves to
 * whether it passed.
 */
function run(command) {
  const startedMs = performance.now();
  return new Promise((resolve) => {
    const child = spawn(`${command} 2>&1`, { cwd: root, shell: true, stdio: ["ignore", "pipe", "inherit"] });
    let output = "";
    child.stdout.setEncoding("utf8").on("data", (text) => (output += text));
    child.once("close", (code) => {
      if (code !== 0) failed.push(command);
      const seconds = ((performance.now() - startedMs) / 1000).toFixed(1);
      console.log(
        `\n${command}: ${code === 0 ? "passed" : "FAILED"} after ${seconds} s\n${output.trimEnd()}`,
      );
      resolve(code === 0);
    });
  });
}
