/** The examples that close the locker on a signal. */
import { spawn } from "node:child_process";
import { afterAll, beforeAll, expect, test } from "vitest";
import { Redis } from "ioredis";
import { redis } from "../../../src/backends/redis.js";
import { createLocker, type Locker } from "../../../src/index.js";
import { install, type Installed } from "../installed.js";
import { freePort } from "../../support/servers/free-port.js";
import { describeWithServer } from "../../support/servers/needs.js";
import { startRedises, type RunningRedis } from "../../support/servers/redis-server.js";
import { waitUntil } from "../../support/servers/wait-until.js";
import { readExample, withoutTypes } from "./add-examples.js";

const [shutDown] = /^async function shutDown\(.*?^}$/ms.exec(readExample("sync-service.mjs")) ?? [];

/** Only the handler of the example service, whose own work can't be made to get stuck. */
const EXPRESS = `
  import { setTimeout as sleep } from "node:timers/promises";
  import express from "express";
  import { openLocker } from "quorum-lock/config";
  const [locker, logger, stopping] = [await openLocker(), console, new AbortController()];
  const app = express().post("/reports/:name", async (request, response) => {
    await locker.withLock("report:" + request.params.name, () => sleep(500));
    response.send("written\\n");
  });
  const server = app.listen(process.env.PORT, "127.0.0.1");
  process.once("SIGTERM", ${shutDown});`;

const programs = [
  { name: "Express", code: EXPRESS },
  { name: "Fastify", code: withoutTypes(readExample("recipes/fastify-shutdown.ts")) },
];

/** Work that ignores its abort signal, and keeps the event loop alive. */
const STUCK = 'new Promise(() => setInterval(() => console.log("working"), 50))';

/** The examples with stuck work instead of theirs, and with shorter waits. */
const stuckPrograms = programs.map(({ name, code }) => ({
  name,
  code: code.replace("sleep(500)", STUCK).replaceAll(/\b\d\d_000\b/g, "200"),
}));

await describeWithServer("redis-7", "a server that gets SIGTERM", (server) => {
  let servers: readonly RunningRedis[];
  let clients: readonly Redis[];
  let observer: Locker;
  let project: Installed;
  beforeAll(async () => {
    servers = await startRedises(3, { server });
    clients = servers.map(({ port }) => new Redis({ port }));
    observer = createLocker({ backends: clients.map((client) => redis(client)) });
    project = await install(["express", "fastify", "ioredis"]);
    await observer.admin.bootstrap();
  });
  afterAll(async () => {
    await observer.close();
    for (const client of clients) client.disconnect();
    await Promise.all([project.remove(), ...servers.map((each) => each.stop())]);
  });

  test.each(programs)("ends its requests and frees their locks: $name", async ({ name, code }) => {
    await project.write(`${name}.mjs`, code);
    const port = await freePort();
    const env = {
      ...process.env,
      PORT: String(port),
      QUORUM_LOCK_BACKENDS: servers.map(({ url }) => url).join(","),
    };
    const child = spawn(process.execPath, [`${name}.mjs`], { cwd: project.dir, env, stdio: "pipe" });
    try {
      let errors = "";
      child.stderr.on("data", (chunk) => (errors += chunk));
      const ended = new Promise((resolve) => child.once("close", (...how) => resolve(how)));
      const url = `http://127.0.0.1:${port}/reports`;
      await waitUntil(
        { what: "the server", timeoutMs: 30_000, detail: () => `exit code ${child.exitCode}\n${errors}` },
        async () => (await fetch(url)).status === 404,
      );
      const answer = fetch(`${url}/${name}`, { method: "POST" });
      const state = async (): Promise<string> => (await observer.admin.inspect(`report:${name}`)).state;
      await waitUntil({ what: "a job", timeoutMs: 10_000 }, async () => (await state()) === "held");
      child.kill("SIGTERM");
      const since = performance.now();
      expect(await (await answer).text()).toBe("written\n");
      expect([await ended, errors]).toEqual([[0, null], ""]);
      // The grace period of Kubernetes is 30 s by default.
      expect(performance.now() - since).toBeLessThan(20_000);
      expect(await state()).toBe("free");
    } finally {
      child.kill("SIGKILL");
    }
  });

  test.concurrent.each(stuckPrograms)(
    "exits before the lock of a stuck job expires: $name",
    async ({ name, code }) => {
      await project.write(`stuck-${name}.mjs`, code);
      const port = await freePort();
      const env = {
        ...process.env,
        PORT: String(port),
        QUORUM_LOCK_BACKENDS: servers.map(({ url }) => url).join(","),
      };
      const child = spawn(process.execPath, [`stuck-${name}.mjs`], { cwd: project.dir, env, stdio: "pipe" });
      try {
        let isWorking = false;
        child.stdout.on("data", () => (isWorking = true));
        const key = `stuck-${name}`;
        await waitUntil({ what: "the job", timeoutMs: 30_000 }, async () => {
          // It fails until the server listens, and never gets a response.
          fetch(`http://127.0.0.1:${port}/reports/${key}`, { method: "POST" }).catch(() => undefined);
          return isWorking;
        });

        child.kill("SIGTERM");

        await waitUntil({ what: "the exit", timeoutMs: 8_000 }, async () => child.exitCode !== null);
        expect((await observer.admin.inspect(`report:${key}`)).state).toBe("held");
      } finally {
        child.kill("SIGKILL");
      }
    },
  );
});
