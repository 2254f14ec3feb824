/**
 * `npm run spec`: compares the specification with the built library, and has TLC check it. Prints one line
 * for each check, and ends with 0 only if all are right: the properties hold in all states, and fail without
 * each rule.
 *
 *   npm run spec -- --quick              what CI runs
 *   npm run spec -- leases "no raise"    the checks with these words in their names, or with this name
 *   npm run spec -- --trace "no raise"   also prints the history that TLC found
 */
import { spawnSync } from "node:child_process";
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { bringTlc } from "../scripts/servers/tlc.mjs";
import { moduleOfAnswers } from "./answers.mjs";
import { CONFIGURATIONS, texts } from "./configurations.mjs";

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    quick: { type: "boolean", default: false },
    trace: { type: "boolean", default: false },
    workers: { type: "string", default: "1" },
  },
});
const SAME_ANSWERS = "same answers";
const TIMEOUT_MS = 3_600_000;

const isChosen = (name, isQuick) => {
  if (positionals.length > 0) {
    return positionals.some((word) => (word in CONFIGURATIONS ? name === word : name.includes(word)));
  }
  return isQuick || !values.quick;
};
const chosen = Object.entries(CONFIGURATIONS).filter(([name, { isQuick }]) => isChosen(name, isQuick));
/** @type {Map<string, () => { isRight: boolean, said: string }>} */
const checks = new Map();
if (isChosen(SAME_ANSWERS, true)) checks.set(SAME_ANSWERS, sameAnswers);
for (const [name, configuration] of chosen) checks.set(name, () => statesOf(configuration));
if (checks.size === 0)
  throw new Error(`no check has any of these words in its name: ${positionals.join(", ")}`);

const { java, jar } = await bringTlc();
const folder = mkdtempSync(join(tmpdir(), "quorum-lock-spec-"));
let failed = 0;
try {
  cpSync(fileURLToPath(new URL(".", import.meta.url)), folder, { recursive: true });
  for (const [name, check] of checks) {
    const startedMs = performance.now();
    const { isRight, said } = check();
    if (!isRight) failed++;
    const seconds = ((performance.now() - startedMs) / 1_000).toFixed(0);
    console.log(`${isRight ? "right" : "WRONG"}  ${name}: ${said}, ${seconds} s`);
  }
} finally {
  rmSync(folder, { recursive: true, force: true });
}
console.log(`${checks.size - failed} passed, ${failed} failed`);
process.exitCode = failed === 0 ? 0 : 1;

/** The functions of src/core/protocol and the operators of Protocol.tla. */
function sameAnswers() {
  writeFileSync(join(folder, "Answers.tla"), moduleOfAnswers());
  const text = tlc("SameAnswers", ['CONSTANTS Nobody = "nobody"', "Without = {}"], true);
  const [, compared = "0", different] = /"compared", (\d+), "different", \{(.*?)\}/s.exec(text) ?? [];
  const isRight = different === "" && text.includes("No error has been found");
  if (!isRight) console.log(text);
  const said = different === "" ? "none differs" : `different: ${different?.replaceAll('"', "")}`;
  return { isRight, said: `${compared} answers, ${said}` };
}

/** All states, or the shortest history that violates a property. */
function statesOf({ module, constants, promises, without, breaks, isQuick }) {
  const all = { Nobody: "Nobody", Without: texts(without === undefined ? [] : [without]), ...constants };
  const lines = Object.entries(all).map(([name, value]) => `CONSTANT ${name} = ${value}`);
  const hasSymmetry = readFileSync(join(folder, `${module}.tla`), "utf8").includes("\nSymmetry ==");
  const config = [
    "SPECIFICATION Spec",
    `INVARIANTS ${promises}`,
    ...(hasSymmetry ? ["SYMMETRY Symmetry"] : []),
  ];
  const text = tlc(module, [...config, ...lines], breaks !== undefined || isQuick === true);
  const broken = /Invariant (\w+) is violated/.exec(text)?.[1];
  const holds = text.includes("No error has been found");
  if (values.trace || (!holds && broken === undefined)) console.log(text);
  const states = /([\d,]+) distinct states found, /.exec(
    text.slice(text.lastIndexOf(" states generated, ")),
  )?.[1];
  const steps = (text.match(/^State \d+:/gm)?.length ?? 1) - 1;
  const verdict = holds
    ? "holds"
    : broken === undefined
      ? "TLC failed"
      : `${broken} breaks after ${steps} steps`;
  return { isRight: breaks === undefined ? holds : broken === breaks, said: `${verdict}, ${states} states` };
}

/** `isShort`: done in seconds, which does not repay the better compiler. */
function tlc(module, config, isShort) {
  writeFileSync(join(folder, "check.cfg"), `${config.join("\n")}\n`);
  const virtualMachine = ["-Xmx3g", "-XX:+UseSerialGC", ...(isShort ? ["-XX:TieredStopAtLevel=1"] : [])];
  const options = ["-deadlock", "-workers", values.workers, "-metadir", "states", "-config", "check.cfg"];
  const args = [...virtualMachine, "-cp", jar, "tlc2.TLC", ...options, module];
  const { stdout, error } = spawnSync(java, args, {
    cwd: folder,
    encoding: "utf8",
    maxBuffer: 2 ** 28,
    timeout: TIMEOUT_MS,
  });
  if (error !== undefined) throw error;
  return stdout;
}
