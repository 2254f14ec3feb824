/**
 * One contract for all clients in `examples/`.
 *
 * Each client has a driver in `clients/`, which takes `ADDRESS KEY [OPTION=VALUE...]`. Once it has the lock, it prints
 * "locked TOKEN" and answers each command on stdin with one line:
 *
 * - "check": "valid" or "lost".
 * - "run-child": runs a child process to its end, by `fork` where the language has it.
 * - "start-child": starts a child process that outlives the driver, and prints its id.
 * - "succeed", "fail": ends the job.
 * - "exit": exits with code 0 in the middle of the job, and prints nothing. Only in Python and PHP.
 *
 * Its last line names the result, or the kind of error.
 */
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer, type Socket } from "node:net";
import { hostname, tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { afterAll, beforeAll, describe, expect } from "vitest";
import { findPhp } from "../../scripts/runtimes.mjs";
import { createLocker } from "../../src/api/create-locker.js";
import type { Locker } from "../../src/api/locker.js";
import { memory } from "../../src/backends/memory.js";
import { createLockServer } from "../../src/cli/serve/lock-server.js";
import { faulty } from "../../src/testing/index.js";
import { hasPrograms } from "../tools/servers/has-programs.js";
import { waitUntil } from "../tools/servers/wait-until.js";
import { test as cliTest } from "./running-cli.js";

const EXAMPLES = fileURLToPath(new URL("../../examples/", import.meta.url));
const DRIVERS = fileURLToPath(new URL("./clients/", import.meta.url));
const ENV = { ...process.env, PYTHONPATH: EXAMPLES, PYTHONDONTWRITEBYTECODE: "1", PYTHONUNBUFFERED: "1" };
const run = promisify(execFile);

type Command = readonly [program: string, ...args: string[]];

interface Client {
  readonly name: string;
  readonly isInstalled: boolean;
  /** Builds the driver in an empty folder. */
  readonly prepare: (folder: string) => Promise<Command>;
}

const php = await findPhp();
const hasPython = hasPrograms("python3");
const CLIENTS: readonly Client[] = [
  ...["sync", "async"].map((form): Client => ({
    name: `Python (${form})`,
    isInstalled: hasPython,
    prepare: async () => ["python3", join(DRIVERS, "driver.py"), form],
  })),
  {
    name: "Go",
    isInstalled: hasPrograms("go"),
    async prepare(folder) {
      cpSync(join(EXAMPLES, "quorumlock.go"), join(folder, "quorumlock/quorumlock.go"));
      cpSync(join(DRIVERS, "driver.go"), join(folder, "driver.go"));
      writeFileSync(join(folder, "go.mod"), "module example.com/driver\n\ngo 1.21\n");
      await run("go", ["build", "-o", "driver", "."], { cwd: folder });
      return [join(folder, "driver")];
    },
  },
  {
    name: "Java",
    isInstalled: hasPrograms("javac"),
    async prepare(folder) {
      await run("javac", ["-d", folder, join(EXAMPLES, "QuorumLock.java"), join(DRIVERS, "Driver.java")]);
      return ["java", "-XX:TieredStopAtLevel=1", "-cp", folder, "Driver"];
    },
  },
  {
    name: "PHP",
    isInstalled: php !== undefined,
    prepare: async () => [php ?? "php", join(DRIVERS, "driver.php")],
  },
];

interface Driver {
  readonly pid: number;
  nextLine(): Promise<string>;
  send(command: string): Promise<string>;
  kill(): Promise<unknown>;
}

interface Sidecar {
  readonly address: string;
  readonly locker: Locker;
  readonly backend: ReturnType<typeof faulty>;
}

/** The sidecar runs in this process, unless a test has to freeze or kill it. */
const test = cliTest.extend<{ sidecar: Sidecar }>({
  sidecar: async ({ folder }, use) => {
    const backend = faulty(memory());
    const locker = createLocker({ backends: [backend] });
    const address = join(folder, "socket");
    const server = createLockServer(locker).listen(address);
    await once(server, "listening");
    await use({ address, locker, backend });
    server.close();
    server.closeAllConnections();
    await locker.close();
  },
});

interface StaleSidecar {
  readonly address: string;
  /** Resolves once the client has connected, with a function that sends it one line. */
  readonly connected: Promise<(untilMs: number) => void>;
  /** Resolves when the client has disconnected, with all that it has sent. */
  readonly request: Promise<string>;
}

/**
 * Serves one client, and only sends the lines that the test asks for. A timer could send one just after the client has
 * left. That write would fail with EPIPE and destroy the socket, with the client's last words unread.
 */
async function staleSidecar(folder: string): Promise<StaleSidecar> {
  const address = join(folder, "stale");
  const server = createServer().listen(address);
  const accepted = once(server, "connection").then(([socket]) => socket as Socket);
  const request = accepted.then(async (socket) => {
    server.close();
    let received = "";
    socket.setEncoding("utf8").on("data", (text: string) => (received += text));
    // A client that leaves without reading all lines resets the connection.
    socket.on("error", () => undefined);
    await new Promise((resolve) => socket.once("close", resolve));
    return received;
  });
  const connected = accepted.then((socket) => {
    socket.write("HTTP/1.1 200 OK\r\n\r\n");
    return (untilMs: number) => void socket.write(`${JSON.stringify({ token: "1", untilMs })}\n`);
  });
  await once(server, "listening");
  return { address, connected, request };
}

/** The previous minute, with an offset whose "+" must be URL-encoded. */
function scheduledAt(): string {
  return `scheduledAt=${new Date(Date.now() - 60_000).toISOString().slice(0, 16)}:00+00:00`;
}

function until(what: string, isTrue: () => Promise<boolean>): Promise<void> {
  return waitUntil({ what, timeoutMs: 30_000 }, isTrue);
}

for (const { name, isInstalled, prepare } of CLIENTS) {
  describe.runIf(isInstalled)(`the client for ${name}`, { concurrent: true }, () => {
    const drivers: Driver[] = [];
    let buildFolder: string;
    let command: Command;

    beforeAll(async () => {
      buildFolder = mkdtempSync(join(tmpdir(), "quorum-lock-client-"));
      command = await prepare(buildFolder);
    });
    afterAll(async () => {
      await Promise.all(drivers.map((driver) => driver.kill()));
      rmSync(buildFolder, { recursive: true });
    });

    function start(...args: readonly string[]): Driver {
      const [program, ...before] = command;
      const child = spawn(program, [...before, ...args], { env: ENV, stdio: ["pipe", "pipe", "inherit"] });
      const exited = once(child, "exit");
      const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
      const driver: Driver = {
        pid: child.pid ?? 0,
        nextLine: async () => String((await lines.next()).value),
        send(line) {
          child.stdin.write(`${line}\n`);
          return driver.nextLine();
        },
        kill() {
          child.kill("SIGKILL");
          return exited;
        },
      };
      drivers.push(driver);
      return driver;
    }

    async function hold(...args: readonly string[]): Promise<Driver> {
      const driver = start(...args);
      expect(await driver.nextLine()).toMatch(/^locked \d+$/);
      return driver;
    }

    test("holds the lock under its own host and process id, and has released it when it returns", async ({
      sidecar,
    }) => {
      const holder = await hold(sidecar.address, "k");
      expect(await holder.send("check")).toBe("valid");
      const label = `${hostname().slice(-56)}:${holder.pid}`;
      expect(await sidecar.locker.admin.inspect("k")).toMatchObject({ state: "held", label });

      expect(await holder.send("succeed")).toBe("succeeded, then lost");
      expect(await sidecar.locker.admin.inspect("k")).toMatchObject({ state: "free" });
    });

    test("URL-encodes the key and the options", async ({ sidecar }) => {
      const [key, label] = ["a&b=c+d%20#?", "x y&waitMs=no+%"];
      await hold(sidecar.address, key, `label=${label}`);
      expect(await sidecar.locker.admin.inspect(key)).toMatchObject({ state: "held", label });
    });

    test("has different errors for a held lock, an invalid request and an outage", async ({ sidecar }) => {
      const { address, locker, backend } = sidecar;
      await locker.acquire("k", { keepAlive: true });
      expect(await start(address, "k", "waitMs=0").nextLine()).toBe("held");
      expect(await start(address, "k", "ttlMs=1").nextLine()).toBe("invalid");
      expect(await start(`${address}-missing`, "k").nextLine()).toBe("unavailable");

      backend.kill();
      expect(await start(address, "other", "waitMs=0").nextLine()).toBe("unavailable");
      expect(await start(address, "job", "waitMs=0", scheduledAt()).nextLine()).toBe("unavailable");
    });

    test("reports whether a job succeeded or failed, and runs it once", async ({ sidecar }) => {
      const { address, locker } = sidecar;
      const at = scheduledAt();
      await (await hold(address, "good", at)).send("succeed");
      expect((await locker.admin.job("good"))?.runs).toMatchObject([{ outcome: "succeeded" }]);
      expect(await start(address, "good", at).nextLine()).toBe("held");

      expect(await (await hold(address, "bad", at)).send("fail")).toBe("failed");
      const reason: unknown = expect.stringContaining("disk full: café");
      expect((await locker.admin.job("bad"))?.runs).toMatchObject([{ outcome: "failed", reason }]);
    });

    test("keeps the lock when a child exits, and loses it when killed although a child lives on", async ({
      sidecar,
    }) => {
      const { address, locker } = sidecar;
      const holder = await hold(address, "k", "ttlMs=4000", scheduledAt());
      expect(await holder.send("run-child")).toBe("child exited with 0");
      const child = Number(await holder.send("start-child"));
      try {
        expect(await holder.send("check")).toBe("valid");
        expect(await locker.admin.inspect("k")).toMatchObject({ state: "held" });

        await holder.kill();
        await until("the release", async () => (await locker.admin.inspect("k")).state === "free");
        const reason: unknown = expect.stringContaining("interrupted");
        expect((await locker.admin.job("k"))?.runs).toMatchObject([{ outcome: "interrupted", reason }]);
      } finally {
        process.kill(child, "SIGKILL");
      }
    });

    test("doesn't start the job if the lock has expired when it is granted", async ({ folder }) => {
      const { address, connected, request } = await staleSidecar(folder);
      const driver = start(address, "k");
      const sendLine = await connected;
      const connectedAtMs = performance.now();
      await until("the expiry", async () => performance.now() > connectedAtMs + 10);
      sendLine(1);
      expect(await driver.nextLine()).toBe("unavailable");
      expect(await request).toContain("failed: the lock had expired when it was granted");
    });

    test("loses the lock although expired lines keep arriving, and reports a failure", async ({ folder }) => {
      const { address, connected, request } = await staleSidecar(folder);
      const startedAtMs = performance.now();
      const holder = start(address, "k");
      const sendLine = await connected;
      // The client counts from its request, which a busy host may have left unanswered for seconds.
      const untilMs = Math.ceil(performance.now() - startedAtMs) + 3_000;
      sendLine(untilMs);
      expect(await holder.nextLine()).toBe("locked 1");

      await until("the expiry", async () => {
        sendLine(untilMs);
        return (await holder.send("check")) === "lost";
      });
      expect(await holder.send("succeed")).toBe("lost");
      expect(await request).toContain("failed: the lock was lost");
    });

    test.runIf(/Python|PHP/.test(name))(
      "counts an exit with code 0 as an interruption",
      async ({ sidecar }) => {
        const { address, locker } = sidecar;
        await (await hold(address, "k", scheduledAt())).send("exit");
        await until("the release", async () => (await locker.admin.inspect("k")).state === "free");
        const reason: unknown = expect.stringContaining("interrupted");
        expect((await locker.admin.job("k"))?.runs).toMatchObject([{ outcome: "interrupted", reason }]);
      },
    );

    test("loses the lock at once when the sidecar dies, and by its own clock when the sidecar freezes", async ({
      cli,
      folder,
    }) => {
      const server = cli(["serve", "--listen", "0", "--backend", `sqlite:${folder}/locks.db`]);
      const address = (): string => /listening on (\S+)/.exec(server.stderr())?.[1] ?? "";
      await until("the sidecar", async () => address() !== "");
      const long = await hold(address(), "long", "ttlMs=30000");
      const short = await hold(address(), "short", "ttlMs=3000");

      // Renewals reach a client that has not checked for longer than its TTL.
      const grantedAtMs = performance.now();
      await until("the end of the first TTL", async () => performance.now() > grantedAtMs + 3_000);
      expect(await short.send("check")).toBe("valid");

      server.signal("SIGSTOP");
      await until("the expiry", async () => (await short.send("check")) === "lost");
      expect(await short.send("succeed")).toBe("lost");
      expect(await long.send("check")).toBe("valid");

      server.signal("SIGKILL");
      await server.exited;
      // Far less than the TTL that is left.
      await waitUntil(
        { what: "the loss", timeoutMs: 2_000 },
        async () => (await long.send("check")) === "lost",
      );
      expect(await long.send("succeed")).toBe("lost");
    });
  });
}

test.runIf(hasPython)("threads and tasks in Python take turns with one Lock object", async ({ sidecar }) => {
  const { stdout } = await run("python3", [join(DRIVERS, "sharing.py"), sidecar.address], { env: ENV });
  expect(stdout).toBe("20 turns\n");
});
