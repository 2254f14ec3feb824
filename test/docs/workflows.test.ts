/** The GitHub workflows can't run here, so these tests check what they would do. */
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import { fileURLToPath } from "node:url";
import { describe, expect, onTestFinished, test } from "vitest";
import { parse } from "yaml";
import { NIGHTLY_PARTS, runsOf } from "../../scripts/nightly-parts.mjs";

interface Step {
  readonly run?: string;
}

interface Job {
  readonly strategy?: { readonly matrix: { readonly part: readonly string[] } };
  readonly steps?: readonly Step[];
}

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const read = (path: string): string => readFileSync(join(ROOT, path), "utf8");

function jobsOf(workflow: string): Readonly<Record<string, Job>> {
  return (parse(read(`.github/workflows/${workflow}`)) as { jobs: Record<string, Job> }).jobs;
}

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
