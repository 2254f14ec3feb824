/**
 * The package, installed without any client. `projects.nightly.test.ts` has every kind of project, and attw every
 * mode.
 */
import { spawnSync } from "node:child_process";
import { rm } from "node:fs/promises";
import { hostname } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { install, type Installed } from "./installed.js";

const CONSUMER = `
import { createLocker, type Lease } from "quorum-lock";
import { memory } from "quorum-lock/memory";
import { redis } from "quorum-lock/redis";
import { runConformance } from "quorum-lock/testing";
const locker = createLocker({ backends: [memory()] });
export const names = async (): Promise<readonly string[]> => (await runConformance(() => memory())).passed;
export const token: Promise<string> = locker.withLock("k", (lease: Lease) => lease.token);
export const make: typeof redis = redis;
`;

let project: Installed;
beforeAll(async () => {
  project = await install(["typescript", "@types/node", "undici-types"]);
});
afterAll(() => project.remove());

test("its types need no client, and find a mistake", async () => {
  await project.write("wrong.mts", CONSUMER);
  const strict = ["--strict", "--noEmit", "--skipLibCheck", "false", "--target", "es2023"];
  // Since TypeScript 6, a program has the types of Node only if it names them.
  for (const types of [["--types", "node"], []]) {
    const error = await project.tsc(["--module", "nodenext", ...strict, ...types, "wrong.mts"]).catch(String);
    expect(error.match(/error TS\d+/g)).toEqual(["error TS2322"]);
  }
});

test("it brings the command", async () => {
  const command = ["node_modules/quorum-lock/dist/bin/main.js", "--version"];
  expect(await project.run(process.execPath, command)).toMatch(/^\S*\d+\.\d+\.\d+\n$/);
});

test.for([
  ["debug", ["acquired", "commandStarted", "commandEnded", "released"]],
  ["info", ["commandStarted", "commandEnded"]],
] as const)(
  "the command reads a file and logs at level %s through pino, up to its last line",
  async ([level, events]) => {
    await project.write("locks.yaml", 'backends: ["memory:"]');
    const command = `node_modules/quorum-lock/dist/bin/main.js run --config locks.yaml --log-level ${level} --key k -- true`;
    const { status, stderr, pid } = spawnSync(process.execPath, command.split(" "), {
      cwd: project.dir,
      encoding: "utf8",
    });

    expect(status, stderr).toBe(0);
    const lines = (stderr.match(/^\{.*/gm) ?? []).map((line) => JSON.parse(line) as { key?: string });
    expect(lines.filter(({ key }) => key === "k")).toMatchObject(
      events.map((event) => ({
        level: event.startsWith("command") ? 30 : 20,
        time: expect.any(Number),
        pid,
        hostname: hostname(),
        lockEvent: event,
        msg: expect.any(String),
      })),
    );
  },
);

test("the command only loads pino if it is asked for a log", async ({ onTestFinished }) => {
  const bare = await install([]);
  onTestFinished(() => bare.remove());
  await rm(join(bare.dir, "node_modules/pino"));
  const run = (...options: string[]): Promise<string> => {
    const args = ["run", "--backend", "memory:", "--key", "k", ...options, "--", "echo", "ran"];
    return bare.run(process.execPath, ["node_modules/quorum-lock/dist/bin/main.js", ...args]);
  };

  expect(await run()).toBe("ran\n");
  await expect(run("--log-level", "info")).rejects.toThrow("pino");
});
