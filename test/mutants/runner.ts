/** Plants a bug, and runs what must catch it in a separate process. The source files stay as they are. */
import { execFile } from "node:child_process";
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, relative } from "node:path";
import { ROOT, spec } from "../package/specification/run-spec.js";
import { RANDOM_SEEDS } from "../support/fast-check.js";
import type { Bug, ByProperty, BySimulation, BySpecification, ByTest } from "./bug.js";
import { isCrash } from "./crash.js";
import { applyEdit, type Edit } from "./edit.js";
import { transpile } from "./transpile.js";

export interface Verdict {
  /** Only "caught" shows that the rule is tested. */
  readonly outcome: "caught" | "survived" | "crashed" | "not run";
  /** What the test or the command has printed. */
  readonly output: string;
}

/** As the JSON reporter of Vitest writes it. */
interface Report {
  readonly testResults: readonly {
    /** Why the file as a whole has failed, for example because an edit doesn't apply. */
    readonly message: string;
    readonly assertionResults: readonly {
      readonly status: string;
      readonly failureMessages: readonly string[];
    }[];
  }[];
}

interface TestRun {
  readonly args: readonly string[];
  readonly env: Readonly<Record<string, string>>;
  /** Part of the message of the failure that counts. */
  readonly saying: string;
}

interface Ran {
  readonly hasPassed: boolean;
  readonly stdout: string;
  readonly stderr: string;
}

/** Ends a process that hangs, when the test that waits for it has timed out. */
const LIMIT_MS = 1_200_000;

export function hunt({ name, edits, caughtBy }: Bug): Promise<Verdict> {
  switch (caughtBy.kind) {
    case "test":
      return huntWithVitest(edits, runOfTest(caughtBy, edits));
    case "property":
      return huntWithVitest(edits, runOfProperty(caughtBy));
    case "simulation":
      return huntInSimulation(name, caughtBy);
    case "specification":
      return huntWithSpecification(edits, caughtBy);
  }
}

function runOfTest({ file, test, saying = "" }: ByTest, edits: readonly Edit[]): TestRun {
  // The tests that all stores share only need to run on the store that has the bug.
  const [, kind = ""] = /^src\/(?:backends|guard)\/([\w-]+)/.exec(edits[0]?.file ?? "") ?? [];
  // A bug stays caught if its test moves to the night.
  const args = [file, `--testNamePattern=${escaped(test)}`, "--mode=nightly"];
  return { args, env: { QL_KIND: kind }, saying };
}

function runOfProperty({ property, file, test }: ByProperty): TestRun {
  return {
    args: [file, `--testNamePattern=^${escaped(test)}$`],
    // The scenarios of CI, even at night.
    env: { [RANDOM_SEEDS]: "0" },
    saying: `Not true: ${property}.`,
  };
}

async function huntWithVitest(edits: readonly Edit[], { args, env, saying }: TestRun): Promise<Verdict> {
  const command = ["node_modules/vitest/vitest.mjs", "run", "--reporter=json", "--bail=1", ...args];
  const { stdout, stderr } = await node(command, { ...env, QL_PLANTED: JSON.stringify(edits) });
  const reportAt = stdout.indexOf('{"numTotal');
  if (reportAt < 0) return { outcome: "not run", output: stdout + stderr };

  const { testResults: files } = JSON.parse(stdout.slice(reportAt)) as Report;
  const tests = files.flatMap(({ assertionResults }) => assertionResults);
  if (!tests.some(({ status }) => status === "passed" || status === "failed"))
    return { outcome: "not run", output: [...files.map(({ message }) => message), stderr].join("\n") };

  const failures = tests
    .filter(({ status }) => status === "failed")
    .map(({ failureMessages }) => failureMessages.join("\n"));
  const output = failures.join("\n");
  if (failures.some((each) => each.includes(saying) && !isCrash(each))) return { outcome: "caught", output };
  return { outcome: failures.some(isCrash) ? "crashed" : "survived", output };
}

/** The simulation runs compiled code, so it is started as `npm run sim:mutants` starts it. */
async function huntInSimulation(name: string, { seenBy, isAlone }: BySimulation): Promise<Verdict> {
  const command = ["--max-semi-space-size=64", "scripts/sim.mjs", "--mutants", "--only", name];
  const { hasPassed, stdout, stderr } = await node(command);
  const output = stdout + stderr;

  const wanted = seenBy.map((checker) => `seen     ${name}: by ${checker} ${isAlone ? "alone " : ""}`);
  if (hasPassed && wanted.some((line) => stdout.includes(line))) return { outcome: "caught", output };
  if (isCrash(output)) return { outcome: "crashed", output };
  return { outcome: stdout.includes(`${name}: `) ? "survived" : "not run", output };
}

/** `npm run spec` compares the specification with the built library, so the bug goes into a copy of that. */
async function huntWithSpecification(
  edits: readonly Edit[],
  { differsIn }: BySpecification,
): Promise<Verdict> {
  const dist = mkdtempSync(join(tmpdir(), "quorum-lock-changed-"));
  try {
    cpSync(`${ROOT}dist`, dist, { recursive: true });
    writeFileSync(join(dist, "package.json"), '{ "type": "module" }');
    for (const file of new Set(edits.map((edit) => edit.file))) {
      const source = readFileSync(`${ROOT}${file}.ts`, "utf8");
      const edited = edits.filter((edit) => edit.file === file).reduce(applyEdit, source);
      writeFileSync(join(dist, `${relative("src", file)}.js`), transpile(edited));
    }

    const { passed, said: output } = await spec(["same answers"], `${dist}/`);
    if (isCrash(output)) return { outcome: "crashed", output };
    return {
      outcome: !passed && output.includes(`different: ${differsIn}, `) ? "caught" : "survived",
      output,
    };
  } finally {
    rmSync(dist, { recursive: true });
  }
}

function node(args: readonly string[], variables: TestRun["env"] = {}): Promise<Ran> {
  const options = { cwd: ROOT, env: { ...process.env, ...variables }, maxBuffer: 1e8, timeout: LIMIT_MS };
  return new Promise((resolve) => {
    execFile(process.execPath, args, options, (error, stdout, stderr) =>
      resolve({ hasPassed: error === null, stdout, stderr }),
    );
  });
}

function escaped(text: string): string {
  return text.replace(/[$()*+.?[\\\]^{|}]/g, "\\$&");
}
