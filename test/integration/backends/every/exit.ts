/** A script ends by itself once its locker is idle, and not before. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect } from "vitest";
import { loadConfig } from "../../../../src/config/index.js";
import { initServers } from "../../../support/init-servers.js";
import { eventually, IN_TIME_MS, test, type Kit } from "../../../support/kit.js";
import { startBlackHole } from "../../../support/servers/black-hole.js";
import { start, type After, type StoreOfKind } from "./store.js";

const SCRIPT = fileURLToPath(new URL("exiting.mjs", import.meta.url));
/** Less than the default connect timeout, after which a silent server's connection is closed anyway. */
const PROMPTLY_MS = 8_000;

interface Script {
  /** See `exiting.mjs`. */
  readonly scenario: string;
  readonly client: string;
  readonly urls: readonly string[];
  readonly onPause?: () => Promise<unknown>;
  /** From the script's last line. */
  readonly exitsWithinMs?: number;
}

/** Fails unless the script reaches its last line, and then exits by itself. */
export async function expectExit(script: Script, after: After): Promise<void> {
  const { scenario, client, urls, onPause, exitsWithinMs = IN_TIME_MS } = script;
  const child = spawn(process.execPath, [SCRIPT, scenario, client, ...urls]);
  const closed = once(child, "close");
  after(() => child.kill("SIGKILL"));
  const output = { stdout: "", stderr: "" };
  child.stderr.on("data", (data: Buffer) => (output.stderr += data.toString()));
  child.stdout.on("data", (data: Buffer) => {
    output.stdout += data.toString();
    if (output.stdout.endsWith("done\n")) setTimeout(() => child.kill("SIGKILL"), exitsWithinMs).unref();
  });

  if (onPause !== undefined) {
    await Promise.race([once(child.stdout, "data"), closed]);
    expect(output.stdout, output.stderr).toBe("paused\n");
    await onPause();
    child.stdin.end("\n");
  }
  const [code, signal] = (await closed) as [number | null, string | null];
  const ending = { code, signal, isDone: output.stdout.endsWith("done\n") };
  expect(ending, output.stderr).toEqual({ code: 0, signal: null, isDone: true });
}

/** Returns a function that tells whether one server has the lock that the scripts release. */
async function watchLock(url: string, { after, session }: Pick<Kit, "after" | "session">) {
  const config = await loadConfig({ file: false, env: {}, backends: [url] });
  after(() => config.close());
  const server = session(config.options.backends[0] ?? expect.fail("no backend"));
  return async (): Promise<boolean> => (await server.inspect("released")).lock !== undefined;
}

export function itLetsScriptsExit(store: StoreOfKind): void {
  test("a script exits after its last call, lease and release", async ({ after, session }) => {
    const server = await start(store);
    after(() => server.stop());
    await initServers([server.url]);
    const urls = [server.url];

    await expectExit({ scenario: "every kind of call", client: store.kind, urls }, after);
    const isLocked = await watchLock(server.url, { after, session });
    expect(await isLocked()).toBe(false);
  });

  // The warning takes seconds, and doesn't depend on the store.
  if (store.kind !== "redis") return;
  test("a script that only a forgotten lease keeps alive names that lock", async ({ after }) => {
    const server = await start(store);
    after(() => server.stop());
    await initServers([server.url]);
    const scenario = "a forgotten lease, which is released once a warning names it";
    await expectExit({ scenario, client: store.kind, urls: [server.url] }, after);
  });
}

/** Two SQLite files, which make a quorum without the server under test. */
export async function healthyMajority(after: After): Promise<readonly string[]> {
  const dir = await mkdtemp(join(tmpdir(), "quorum-lock-exit-"));
  after(() => rm(dir, { recursive: true, force: true }));
  return ["a", "b"].map((name) => `sqlite:${join(dir, name)}.db`);
}

export function itLetsScriptsExitDespiteFaults(store: StoreOfKind): void {
  async function setUp({ after, session, proxyTo }: Pick<Kit, "after" | "session" | "proxyTo">) {
    const server = await start(store);
    after(() => server.stop());
    const proxy = await proxyTo(server);
    // MongoDB's driver would otherwise find its way around the proxy.
    const ending = store.kind === "mongodb" && !server.url.includes("?") ? "?directConnection=true" : "";
    const url = server.url.replace(`:${server.port}`, `:${proxy.port}`) + ending;
    const urls = [url, ...(await healthyMajority(after))];
    await initServers(urls);

    const isLocked = await watchLock(server.url, { after, session });
    const script = { client: "config", urls, exitsWithinMs: PROMPTLY_MS };
    const lockAndWait = () => expectExit({ ...script, scenario: "a wait and a lock" }, after);
    const releaseAfter = (change: () => unknown) => {
      const onPause = () => eventually("the server has the lock", isLocked).then(change);
      return expectExit(
        { ...script, scenario: "a lock, and a change of the network before its release", onPause },
        after,
      );
    };
    return { proxy, isLocked, lockAndWait, releaseAfter };
  }

  test("a script's release reaches a slow minority before the exit", async ({ after, session, proxyTo }) => {
    const { proxy, isLocked, releaseAfter } = await setUp({ after, session, proxyTo });
    await releaseAfter(() => (proxy.delayMs = 100));
    expect(await isLocked()).toBe(false);
  });

  // On MongoDB the script calls `close`, which doesn't wait for a backend that has just failed.
  if (store.kind !== "mongodb") {
    test("a script's release is retried before the exit if its connection has broken", async ({
      after,
      session,
      proxyTo,
    }) => {
      const { proxy, isLocked, releaseAfter } = await setUp({ after, session, proxyTo });
      await releaseAfter(() => {
        void proxy.cutAtRequest(0, "to-server").then(() => (proxy.drop(), proxy.heal()));
      });
      expect(await isLocked()).toBe(false);
    });
  }

  test("a script exits although a minority hangs", async ({ after, session, proxyTo }) => {
    const { proxy, lockAndWait, releaseAfter } = await setUp({ after, session, proxyTo });
    await releaseAfter(() => proxy.cut());
    await lockAndWait();
  });

  test("a script exits although a minority is down, or drops all packets", async ({
    after,
    session,
    proxyTo,
  }) => {
    const { proxy, lockAndWait, releaseAfter } = await setUp({ after, session, proxyTo });
    await releaseAfter(() => proxy.close());
    await lockAndWait();

    // MongoDB's driver only shows us a socket once it has connected.
    if (store.kind === "mongodb") return;
    const hole = await startBlackHole(proxy.port);
    after(() => hole.stop());
    await lockAndWait();
  });
}
