/**
 * The examples of docs/operating/dashboard.md, compiled and run against the published files. Only their port
 * is changed.
 */
import { spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { startHost } from "../../cli/running-dashboard.js";
import { pageWith, send } from "../../tools/dashboard-client.js";
import { freePort } from "../../tools/servers/free-port.js";
import { install, root, type Installed } from "../package/installed.js";

function example(title: string): string {
  const [, section = ""] = readFileSync(`${root}docs/operating/dashboard.md`, "utf8").split(`## ${title}\n`);
  return /```typescript\n([^]*?)```/.exec(section)?.[1] ?? expect.fail(`no example for ${title}`);
}

const LOGIN = `
export async function userOf({ headers: { cookie } }: { headers: { cookie?: string } }) {
  return cookie === undefined ? undefined : {  isOnCall: cookie === "alice" };
}`;

const PROGRAMS = {
  http: example("node:http"),
  express: example("Express"),
  fastify: example("Fastify"),
};

let project: Installed;
beforeAll(async () => {
  project = await install(["@types/node", "@types/express", "express", "fastify", "libsql"]);
  await project.write("package.json", '{ "type": "module" }');
  await project.write("login.ts", LOGIN);
  for (const [name, code] of Object.entries(PROGRAMS)) {
    await project.write(`${name}.ts`, code.replace("3000", "Number(process.env.PORT)"));
  }
  const flags = "--module nodenext --target es2023 --strict --skipLibCheck --types node";
  await project.tsc([...flags.split(" "), ...Object.keys(PROGRAMS).map((name) => `${name}.ts`)]);
});
afterAll(() => project.remove());

test.each(Object.keys(PROGRAMS))("%s serves it with and without a trailing slash", async (name) => {
  const backend = `sqlite:${project.dir}/${name}.db`;
  const host = await startHost([backend], "web-1");
  await host.acquire("nightly-report");
  const port = await freePort();
  const env = { ...process.env, PORT: String(port), QUORUM_LOCK_BACKENDS: backend };
  const child = spawn(process.execPath, [`${name}.js`], {
    cwd: project.dir,
    env,
    stdio: ["ignore", "ignore", "inherit"],
  });
  onTestFinished(() => void child.kill("SIGKILL"));

  for (const path of ["/locks", "/locks/"]) {
    const url = new URL(path, `http://127.0.0.1:${port}`);
    await pageWith(url, "nightly-report", { cookie: "alice" });
    expect((await send(url)).status).toBe(403);
    expect((await send(url, "GET", { cookie: "bob" })).status).toBe(403);
  }
});

test("the main entry point doesn't load it, and its CommonJS build accepts an imported locker", async () => {
  await project.write(
    "mixed.cjs",
    `const { readFileSync } = require("node:fs");
    const isLoaded = () => Object.keys(require.cache).some((file) => file !== __filename && readFileSync(file).includes("frame-ancestors"));
    require("quorum-lock");
    const before = isLoaded();
    import("quorum-lock").then(({ createLocker }) => {
      const locker = createLocker({ backends: [require("quorum-lock/memory").memory()] });
      require("quorum-lock/dashboard").createDashboard(locker, { authorize: () => false });
      console.log(JSON.stringify([before, isLoaded()]));
    });`,
  );
  expect(await project.run(process.execPath, ["mixed.cjs"])).toBe("[false,true]\n");
});
