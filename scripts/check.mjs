/**
 * `npm run check`: types, lint, formatting, unused code, planted bugs, the packed package and the generated
 * docs. A step only prints its output if it fails.
 */
import { spawn } from "node:child_process";
import { mkdirSync, readFileSync, rmSync } from "node:fs";
import { fileURLToPath } from "node:url";

const MAX_LINES = 30;
/** Blank lines, rules, and excerpts of the source. */
const WITHOUT_REASON = /^\s*($|⎯|\d* ?\|)/;

const root = fileURLToPath(new URL("..", import.meta.url));
const { name, version } = JSON.parse(readFileSync(`${root}package.json`, "utf8"));
const folder = `.cache/check-${process.pid}`;
const tarball = `${folder}/${name}-${version}.tgz`;
const failures = [];

// Otherwise the type check and the build would both write lua.ts, and one could read it half written.
await import("./embed-lua.mjs");
mkdirSync(`${root}${folder}`, { recursive: true });
await Promise.all([
  run("npm run -s types"),
  run("npx oxfmt --check"),
  run("node scripts/check-planted.mjs"),
  run("npm run -s build").then(checkBuilt),
]);
rmSync(`${root}${folder}`, { recursive: true, force: true });

for (const failure of failures) printFailure(failure);
console.log(
  failures.length === 0 ? "\nAll passed." : `\nFailed: ${failures.map(({ command }) => command).join(", ")}`,
);
process.exitCode = failures.length === 0 ? 0 : 1;

async function checkBuilt(isBuilt) {
  if (!isBuilt) return console.log("skipped  everything that needs the build");
  await Promise.all([
    // These two follow imports into dist/, and would report different problems without it.
    run("npm run -s lint"),
    run("npm run -s unused"),
    run("node scripts/docs.mjs --check"),
    run("node scripts/reference.mjs --check"),
    checkPackage(),
  ]);
}

async function checkPackage() {
  // Without --ignore-scripts, "prepare" would build again.
  if (!(await run(`npm pack --ignore-scripts --silent --pack-destination ${folder}`))) return;
  await Promise.all([run(`npx publint run ${tarball} --strict`), run(`npx attw ${tarball}`)]);
}

/** Resolves to whether the command passed. */
function run(command) {
  const startedMs = performance.now();
  const env = { ...process.env, NO_COLOR: "1", QL_BUILT: "1" };
  return new Promise((resolve) => {
    const child = spawn(`${command} 2>&1`, {
      cwd: root,
      env,
      shell: true,
      stdio: ["ignore", "pipe", "inherit"],
    });
    let output = "";
    child.stdout.setEncoding("utf8").on("data", (text) => (output += text));
    child.once("close", (code) => {
      if (code !== 0) failures.push({ command, output });
      const seconds = Math.round((performance.now() - startedMs) / 1000);
      console.log(`${code === 0 ? "passed" : "FAILED"}   ${command} (${seconds} s)`);
      resolve(code === 0);
    });
  });
}

function printFailure({ command, output }) {
  const lines = output.split("\n").filter((line) => !WITHOUT_REASON.test(line));
  console.log(
    `\n${command}\n${lines
      .slice(0, MAX_LINES)
      .map((line) => `  ${line}`)
      .join("\n")}`,
  );
  if (lines.length > MAX_LINES)
    console.log(`  Run the command to see ${lines.length - MAX_LINES} more lines.`);
}
