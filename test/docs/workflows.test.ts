/** The GitHub workflows can't run here, so these tests check what they would do. */
import { execFileSync } from "node:child_process";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import { fileURLToPath } from "node:url";
import { describe, expect, onTestFinished, test } from "vitest";
import { parse } from "yaml";
import { NIGHTLY_PARTS, runsOf } from "../../scripts/nightly-parts.mjs";

interface Step {
  readonly run?: string;
  readonly uses?: string;
  readonly with?: Readonly<Record<string, unknown>>;
}

interface Job {
  readonly strategy?: { readonly matrix: { readonly part: readonly string[] } };
  readonly container?: { readonly image: string };
  readonly steps?: readonly Step[];
}

type Source = "image" | "never in CI" | { readonly apt: string } | { readonly action: string };

const IMAGE = "node:20-bookworm";

/**
 * Where a CI job gets each program that the tests start from PATH. The tests fetch everything else themselves:
 * servers, Chromium and libfaketime with apt, PHP with micromamba, and Yarn and other runtimes with npm.
 */
const PROGRAMS: Readonly<Record<string, Source>> = {
  "apt-config": "image",
  "apt-get": "image",
  bash: "image",
  cp: "image",
  dpkg: "image",
  find: "image",
  cc: "image",
  git: "image",
  mount: "image",
  npm: "image",
  nsenter: "image",
  python3: "image",
  script: "image",
  setpriv: "image",
  sh: "image",
  sleep: "image",
  sync: "image",
  tar: "image",
  umount: "image",
  unshare: "image",
  ip: { apt: "iproute2" },
  // Maven depends only on a Java runtime, which has no compiler.
  javac: { apt: "default-jdk-headless" },
  mvn: { apt: "maven" },
  zsh: { apt: "zsh" },
  go: { action: "actions/setup-go" },
  micromamba: { action: "mamba-org/setup-micromamba" },
  // Only the testcontainers job uses it, outside of the image.
  docker: "never in CI",
  // Used if it is installed. CI fetches its own.
  php: "never in CI",
};

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const read = (path: string): string => readFileSync(join(ROOT, path), "utf8");

function jobsOf(workflow: string): Readonly<Record<string, Job>> {
  return (parse(read(`.github/workflows/${workflow}`)) as { jobs: Record<string, Job> }).jobs;
}

/** The programs that a file starts by name, in a call such as `spawn("go", […])` or `hasPrograms("go")`. */
function programsStartedBy(file: string): readonly string[] {
  const source = read(file);
  const started = source.matchAll(/(?<![.\w])(?:spawn|execFile|run|runBounded)(?:Sync)?\(\s*"([\w-]+)",/g);
  const required = [...source.matchAll(/hasPrograms\(([^)]*)\)/g)].flatMap(([, names = ""]) => [
    ...names.matchAll(/"([\w-]+)"/g),
  ]);
  return [...started, ...required].map(([, name = ""]) => name);
}

function isInstalledBy(steps: readonly Step[], source: Source): boolean {
  if (typeof source === "string") return true;
  if ("action" in source) return steps.some(({ uses }) => uses?.startsWith(`${source.action}@`));
  return steps.some(({ run = "" }) => /apt-get install (.*)/.exec(run)?.[1]?.split(" ").includes(source.apt));
}

test("every program that a test or a script starts has a known source in CI", () => {
  const started = ["test", "scripts", "spec", "bench"]
    .flatMap((folder) =>
      readdirSync(join(ROOT, folder), { recursive: true, encoding: "utf8" }).map((file) =>
        join(folder, file),
      ),
    )
    .filter((file) => /\.(ts|mjs)$/.test(file) && /child_process|run-bounded|has-programs/.test(read(file)))
    .flatMap(programsStartedBy);
  expect([...new Set(started)].sort()).toEqual(Object.keys(PROGRAMS).sort());
});

const RUNS_TESTS = /\.ci\/run|npm (test|run (test|chaos|spec))\b/;
const testJobs = readdirSync(join(ROOT, ".github/workflows")).flatMap((workflow) =>
  Object.entries(jobsOf(workflow)).flatMap(([name, { container, steps = [] }]) => {
    const firstTest = steps.findIndex(({ run = "" }) => RUNS_TESTS.test(run));
    return firstTest === -1
      ? []
      : [{ name: `${workflow}: ${name}`, container, setup: steps.slice(0, firstTest) }];
  }),
);

test("the jobs that run tests are recognized", () => {
  expect(testJobs.map(({ name }) => name)).toEqual([
    "ci.yml: test",
    "nightly.yml: test",
    "nightly.yml: testcontainers",
    "nightly.yml: search",
  ]);
});

// The testcontainers job only runs `npm test`, which needs none of these programs.
describe.each(testJobs.filter(({ name }) => !name.endsWith("testcontainers")))(
  "$name",
  ({ container, setup }) => {
    test("installs every program that its image lacks before the tests start", () => {
      const missing = Object.entries(PROGRAMS).filter(([, source]) => !isInstalledBy(setup, source));
      expect(missing).toEqual([]);
      expect(container?.image).toBe(IMAGE);
    });

    test("uses the oldest Go that the Go client supports", () => {
      const [, oldest = "not stated"] = /needs Go (1\.\d+)/.exec(read("examples/quorumlock.go")) ?? [];
      const step = setup.find(({ uses }) => uses?.startsWith("actions/setup-go@"));
      expect(step?.with?.["go-version"]).toBe(oldest);
    });
  },
);

describe("the nightly parts", () => {
  test("are the matrix of the workflow", () => {
    expect(jobsOf("nightly.yml")["test"]?.strategy?.matrix.part).toEqual(NIGHTLY_PARTS);
  });

  test("have each test file exactly once, apart from the reruns with other versions", () => {
    const args = ["node_modules/vitest/vitest.mjs", "list", "--filesOnly", "--json"];
    const listed = JSON.parse(execFileSync(process.execPath, args, { cwd: ROOT, encoding: "utf8" })) as {
      file: string;
    }[];
    const parts = NIGHTLY_PARTS.filter((part) => !/^(oldest|newest)-/.test(part)).map((part) => [
      ...new Set(runsOf(part).flatMap(({ files }) => files)),
    ]);

    // Without any files, vitest would run them all.
    expect(parts).not.toContainEqual([]);
    expect(
      parts
        .flat()
        .map((file) => join(ROOT, file))
        .sort(),
    ).toEqual([...new Set(listed.map(({ file }) => file))].sort());
  });
});

describe("the release workflow", () => {
  /** Runs the publish step against a fake npm. Throws if the step fails, which would keep the site from deploying. */
  function publish(registry: { readonly hasVersion: boolean }): string {
    const folder = mkdtempSync(join(tmpdir(), "quorum-lock-release-"));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const npm = registry.hasVersion
      ? `case "$1 $2" in "view quorum-lock@1.2.3") echo 1.2.3 ;; *) exit 1 ;; esac`
      : `case "$1" in publish) echo "uploaded" ;; *) exit 1 ;; esac`;
    writeFileSync(join(folder, "npm"), `#!/bin/sh\n${npm}\n`, { mode: 0o755 });

    const step = jobsOf("release.yml")["publish"]?.steps?.find(({ run }) => run?.includes("npm publish"));
    const env = { PATH: `${folder}${delimiter}${process.env["PATH"]}`, GITHUB_REF_NAME: "v1.2.3" };
    return execFileSync("sh", ["-e", "-c", step?.run ?? "exit 1"], { cwd: folder, env, encoding: "utf8" });
  }

  test("publishes a new version", () => {
    expect(publish({ hasVersion: false })).toBe("uploaded\n");
  });

  test("continues if the version was published manually", () => {
    expect(publish({ hasVersion: true })).toContain("already on npm");
  });
});
