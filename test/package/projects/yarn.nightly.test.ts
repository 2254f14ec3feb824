/** Yarn Plug'n'Play keeps this package in a zip file, from which our helper processes must start too. */
import { execFile } from "node:child_process";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, expect, test } from "vitest";
import { initServers } from "../../support/init-servers.js";
import { describeWithServer } from "../../support/servers/needs.js";
import { startServer } from "../../support/servers/start-server.js";
import { MAX_NPM_INSTALL_MS, npmInstall, type Installed } from "../installed.js";

const run = promisify(execFile);

await describeWithServer("redis-7", "under Yarn Plug'n'Play", () => {
  let project: Installed;
  let server: Awaited<ReturnType<typeof startServer>>;
  let yarn: (args: readonly string[], env?: NodeJS.ProcessEnv) => Promise<{ stdout: string; stderr: string }>;

  beforeAll(async () => {
    server = await startServer("redis-7");
    await initServers([server]);
    project = await npmInstall({ "@yarnpkg/cli-dist": "4" });
    const { dependencies } = JSON.parse(await readFile(join(project.dir, "package.json"), "utf8"));
    const manifest = { dependencies: { "quorum-lock": dependencies["quorum-lock"], ioredis: "6.0.0" } };
    await project.write("my app/package.json", JSON.stringify(manifest));
    await project.write("my app/yarn.lock", "");

    const settings = {
      QUORUM_LOCK_BACKENDS: `redis://127.0.0.1:${server.port}`,
      NODE_EXTRA_CA_CERTS: process.env["npm_config_cafile"] ?? process.env["NODE_EXTRA_CA_CERTS"],
      YARN_NPM_REGISTRY_SERVER: (await run("npm", ["config", "get", "registry"])).stdout.trim(),
      YARN_GLOBAL_FOLDER: join(project.dir, "yarn"),
      YARN_ENABLE_IMMUTABLE_INSTALLS: "false",
      YARN_ENABLE_TELEMETRY: "0",
    };
    const bin = join(project.dir, "node_modules/@yarnpkg/cli-dist/bin/yarn.js");
    const cwd = join(project.dir, "my app");
    yarn = (args, env) =>
      run(process.execPath, [bin, ...args], { cwd, env: { ...process.env, ...settings, ...env } });
    await yarn(["install"]);
  }, 2 * MAX_NPM_INSTALL_MS);
  afterAll(() => Promise.all([server?.stop(), project?.remove()]));

  // A variable with a dot in its name makes `run` start the command through the relay instead of a shell.
  test.each([{}, { "spring.profile": "night" }])(
    "run starts its command, with the variables %j",
    async (env) => {
      const { stdout } = await yarn(["quorum-lock", "run", "--key", "backup", "--", "echo", "ran"], env);
      expect(stdout).toBe("ran\n");
    },
    60_000,
  );
});
