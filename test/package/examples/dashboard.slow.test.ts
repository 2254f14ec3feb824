/** The examples that mount the dashboard, run against the published files. */
import { spawn } from "node:child_process";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { startHost } from "../../integration/dashboard/running-dashboard.js";
import { pageWith, send } from "../../support/dashboard-client.js";
import { freePort } from "../../support/servers/free-port.js";
import { install, type Installed } from "../installed.js";
import { addExamples } from "./add-examples.js";

const SETUP = `
import { openLocker } from "quorum-lock/config";
const locker = await openLocker();
const port = Number(process.env.PORT);
const isOnCall = async (request) => request.headers.cookie === "alice";`;

const PROGRAMS = {
  http: `
    import { createServer } from "node:http";
    import { createDashboard } from "quorum-lock/dashboard";
    createServer(createDashboard(locker, { authorize: isOnCall })).listen(port, "127.0.0.1");`,
  express: `
    import express from "express";
    import { mountDashboard } from "./dashboard-express.js";
    const app = express();
    mountDashboard(app, locker, isOnCall);
    app.listen(port, "127.0.0.1");`,
  fastify: `
    import Fastify from "fastify";
    import { mountDashboard } from "./dashboard-fastify.js";
    const app = Fastify();
    await mountDashboard(app, locker, isOnCall);
    await app.listen({ port, host: "127.0.0.1" });`,
};

let project: Installed;
beforeAll(async () => {
  project = await install(["express", "fastify", "libsql"]);
  await addExamples(project, ["operating/dashboard-express", "operating/dashboard-fastify"]);
  for (const [name, code] of Object.entries(PROGRAMS)) await project.write(`${name}.js`, SETUP + code);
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
