// How `quorum-lock run` ends after Ctrl-C, and beside a reader of its stderr that is slow or never reads.
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { closeSync, constants, existsSync, openSync, readFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { expect, onTestFinished } from "vitest";
import { describeWithServer } from "../../support/servers/needs.js";
import { waitUntil } from "../../support/servers/wait-until.js";
import { useDeployment } from "./deployment.js";
import { MAIN, test } from "./running-cli.js";

const AS_PROCESS_1 = ["unshare", "--map-root-user", "--pid", "--fork", "--mount-proc", "--kill-child"];
const hasNamespaces = spawnSync("unshare", [...AS_PROCESS_1.slice(1), "true"]).status === 0;

const until = (what: string, holds: () => boolean | Promise<boolean>): Promise<void> =>
  waitUntil({ what, timeoutMs: 60_000 }, async () => holds());
const childOf = (pid: number): number =>
  parseInt(readFileSync(`/proc/${pid}/task/${pid}/children`, "latin1"));

await describeWithServer("redis-7", "quorum-lock run", (server) => {
  const deployment = useDeployment(server);
  const { servers, backends } = deployment;
  const argvOf = (options: string, script: string): string[] => [
    process.execPath,
    MAIN,
    "run",
    ...backends,
    ...options.split(" "),
    "--",
    "sh",
    "-c",
    script,
  ];
  const leftMs = async (key: string): Promise<number> =>
    Number(await servers[0]?.cli("PTTL", `ql:{:${key}}:l`));

  test.for([
    { command: "dies of it", script: "touch started; exec sleep 300", after: "" },
    {
      command: "handles it",
      script: "trap 'exit 130' INT; touch started; while sleep 0.1; do :; done",
      after: "130\n",
    },
  ])(
    "lets Ctrl-C stop its script as its command would, which $command",
    async ({ script, after }, { folder }) => {
      const args = ["-c", '"$@"; echo $?', "script", ...argvOf("--key script", script)];
      const bash = spawn("bash", args, { cwd: folder, detached: true, stdio: ["ignore", "pipe", "inherit"] });
      const printed = bash.stdout.setEncoding("utf8").toArray();
      await until("the command", () => existsSync(join(folder, "started")));
      process.kill(-(bash.pid as number), "SIGINT");
      expect([(await printed).join(""), await leftMs("script")]).toEqual([after, -2]);
    },
  );

  /** Its stderr is a named pipe, which is full from the start. */
  function runBesideFullPipe(folder: string, argv: readonly string[]) {
    const pipe = join(folder, "pipe");
    execFileSync("mkfifo", [pipe]);
    const fd = openSync(pipe, constants.O_RDWR);
    spawnSync("dd", ["if=/dev/zero", `of=${pipe}`, "bs=4096", "oflag=nonblock"]);
    const [program = "", ...args] = argv;
    const child = spawn(program, args, { cwd: folder, stdio: ["ignore", fd, fd] });
    onTestFinished(() => void child.kill("SIGKILL"));
    const pid = child.pid as number;
    const flags = (): number =>
      parseInt(/flags:\s+(\d+)/.exec(readFileSync(`/proc/self/fdinfo/${fd}`, "latin1"))?.[1] ?? "", 8);

    return {
      pid,
      ended: once(child, "exit").then(([code, signal]) => (code ?? signal) as number | string),
      isBlocking: (): boolean => (flags() & constants.O_NONBLOCK) === 0,
      async read(): Promise<string> {
        const reader = openSync(pipe, constants.O_RDONLY);
        closeSync(fd);
        const text = await readFile(`/proc/self/fd/${reader}`, "utf8");
        closeSync(reader);
        return text.replaceAll("\0", "");
      },
    };
  }

  test("renews its lock while nobody reads, and then gives the reader every line in order", async ({
    folder,
  }) => {
    const run = runBesideFullPipe(
      folder,
      argvOf("--key unread --ttl 3s --log-level debug", "sleep 4; touch done; exit 3"),
    );
    await until("the command's end", () => existsSync(join(folder, "done")));
    await until("the release", async () => (await leftMs("unread")) === -2);

    const events = (await run.read()).match(/(?<="lockEvent":")\w+/g)?.join(" ");
    expect(events).toMatch(/acquired commandStarted( extended)+ commandEnded released/);
    expect(await run.ended).toBe(3);
  });

  test.for([
    { what: "SIGTERM during the command", options: "--key a", signal: "SIGTERM", ending: "SIGTERM" },
    { what: "Ctrl-C for a leader", options: "--key b --leader", signal: "SIGINT", ending: "SIGINT" },
    { what: "SIGTERM for process 1", options: "--key c", signal: "SIGTERM", ending: 143, isFirst: true },
    { what: "Ctrl-C for process 1", options: "--key d", signal: "SIGINT", ending: 130, isFirst: true },
  ])(
    "ends after $what, although nobody reads",
    async ({ options, signal, ending, isFirst = false }, { folder, skip }) => {
      skip(isFirst && !hasNamespaces, "it needs unshare");
      const argv = argvOf(`${options} --log-level info`, "touch started; exec sleep 300");
      const run = runBesideFullPipe(folder, isFirst ? [...AS_PROCESS_1, ...argv] : argv);
      await until("the command", () => existsSync(join(folder, "started")));
      process.kill(isFirst ? childOf(run.pid) : run.pid, signal);
      expect([await run.ended, await leftMs(options.split(" ")[1] ?? "")]).toEqual([ending, -2]);
    },
  );

  test("keeps a timeout for a slow reader, although its command has handled an earlier Ctrl-C", async ({
    folder,
  }) => {
    const script = "trap : INT; touch started; while :; do sleep 0.1; done";
    const run = runBesideFullPipe(folder, argvOf("--key handled --timeout 2s", script));
    await until("the command", () => existsSync(join(folder, "started")));
    process.kill(run.pid, "SIGINT");
    await until("the release", async () => (await leftMs("handled")) === -2);
    // After a signal, it would only wait for a second.
    await Promise.race([run.ended, delay(1_500)]);
    expect([await run.read(), await run.ended]).toEqual([expect.stringContaining("timed out"), 124]);
  });

  test("makes a pipe blocking again after Ctrl-C, if its command has changed that", async ({ folder }) => {
    const command =
      'process.stdout; process.once("SIGINT", () => process.kill(process.pid, "SIGINT")); fs.writeFileSync("started", ""); setInterval(() => {}, 1000)';
    const run = runBesideFullPipe(folder, argvOf("--key mode", `exec ${process.execPath} -e '${command}'`));
    await until("the command", () => existsSync(join(folder, "started")));
    const wasBlocking = run.isBlocking();
    process.kill(run.pid, "SIGINT");
    expect([wasBlocking, await run.ended, run.isBlocking()]).toEqual([false, "SIGINT", true]);
  });

  test("keeps its last error for a slow reader, until a signal comes, and leaves the pipe blocking", async ({
    folder,
  }) => {
    await deployment.leave("taken", [0, 1, 2]);
    const run = runBesideFullPipe(folder, argvOf("--key taken --wait 0", "true"));
    const tasks = `/proc/${run.pid}/task`;
    const isWriting = (): boolean =>
      spawnSync("sh", ["-c", `grep -q pipe_write ${tasks}/*/wchan`]).status === 0;
    await until("a blocked write", isWriting);
    const wasBlocking = run.isBlocking();

    process.kill(run.pid, "SIGTERM");
    expect([await run.ended, wasBlocking, run.isBlocking()]).toEqual(["SIGTERM", true, true]);
  });
});
