/** `scripts/servers.mjs` on a machine that has nothing on its PATH but, perhaps, a server. */
import { spawnSync } from "node:child_process";
import { cpSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";

/** Runs a copy of the scripts, whose cache is empty. */
function findRedis(
  version: string | undefined,
  env: Readonly<Record<string, string>> = {},
  args = ["scripts/servers.mjs", "redis-7"],
) {
  const folder = mkdtempSync(join(tmpdir(), "quorum-lock-find-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  cpSync(new URL("../../../scripts", import.meta.url), join(folder, "scripts"), { recursive: true });
  if (version !== undefined) {
    writeFileSync(
      join(folder, "redis-server"),
      `#!/bin/sh\necho Redis server v=${version} malloc=jemalloc-5.3.0\n`,
      { mode: 0o755 },
    );
  }
  return spawnSync(process.execPath, args, {
    cwd: folder,
    env: { PATH: folder, ...env },
    encoding: "utf8",
  });
}

test.each(["6.0.16", "10.0.1"])("uses an installed Redis %s if it can't download one", (version) => {
  expect(findRedis(version)).toMatchObject({
    status: 0,
    stdout: expect.stringContaining(`redis-7  ${version}`),
  });
});

test("rejects a version that the adapter doesn't support", () => {
  expect(findRedis("5.0.7")).toMatchObject({
    status: 1,
    stdout: expect.stringContaining("is version 5.0.7, but the tests need 6.0"),
  });
});

test("says how to install a missing server, and why each source has failed", () => {
  expect(findRedis(undefined).stdout).toMatch(
    /brew install redis.*\n +download: .*\n +installed: .*\n +docker: /,
  );
});

test("tries only the sources in QL_SERVER_SOURCES", () => {
  expect(findRedis("7.2.0", { QL_SERVER_SOURCES: "docker" }).stdout).toMatch(/is missing.*\n +docker: .*\n$/);
});

test("tries a container first for the quick tests, and says why it falls back", () => {
  const script = `import("./scripts/servers.mjs").then((s) => s.findServers(["redis-7"], s.CONTAINERS_FIRST))`;
  expect(findRedis("7.2.0", {}, ["-e", script]).stdout).toMatch(
    /^Falling back from docker: .*PATH\n.*\nredis-7  7.2.0/,
  );
});

test("prefers an installed server to a container for everything else", () => {
  expect(findRedis("7.2.0").stdout).not.toContain("docker");
});
