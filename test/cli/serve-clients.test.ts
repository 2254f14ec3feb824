/** The clients of `examples/` notice by themselves that their lock is over when `quorum-lock serve` freezes. */
import { execFileSync, spawn } from "node:child_process";
import { copyFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { hasPrograms } from "../tools/servers/has-programs.ts";
import { waitUntil } from "../tools/servers/wait-until.ts";
import { test } from "./running-cli.ts";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));
const EXAMPLES = join(ROOT, "examples");

/** Prints "taken" when a second lock is not to be had, "extended" after the first validity, and "lost" at the end. */
interface Client {
  readonly needs: readonly string[];
  readonly files: readonly string[];
  readonly program: readonly [file: string, text: string];
  readonly build?: string;
  /** A shell command. */
  readonly start: string;
}

const CLIENTS: Readonly<Record<string, Client>> = {
  Python: {
    needs: ["python3"],
    files: ["quorum_lock.py"],
    program: [
      "job.py",
      `
import sys, time
from quorum_lock import Lock, NotLocked
with Lock("released", address=sys.argv[1]) as lock: pass
try: print(lock.check(), "passes after the release")
except NotLocked: pass
with Lock("k", address=sys.argv[1]) as lock:
    try:
        with Lock("k", wait=0, address=sys.argv[1]): print("twice")
    except NotLocked: print("taken", flush=True)
    first = lock.until
    while lock.until == first: time.sleep(0.05)
    print("extended", flush=True)
    try:
        while True:
            lock.check()
            time.sleep(0.05)
    except NotLocked: print("lost", flush=True)
`,
    ],
    start: "python3 job.py $ADDRESS",
  },
  Go: {
    needs: ["go"],
    files: ["quorumlock.go"],
    program: [
      "main.go",
      `package main

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"time"

	"example.com/job/quorumlock"
)

func main() {
	quorumlock.Address = os.Args[1]
	var old *quorumlock.Lock
	quorumlock.With(context.Background(), url.Values{"key": {"old"}}, func(l *quorumlock.Lock) error { old = l; return nil })
	if old.Check() == nil { panic("passes after the release") }
	ctx, cancel := context.WithCancel(context.Background())
	quorumlock.With(ctx, url.Values{"key": {"k"}}, func(lock *quorumlock.Lock) error {
		// The job goes on, so the lock must, too.
		cancel()
		began := time.Now()
		if quorumlock.With(context.Background(), url.Values{"key": {"k"}, "waitMs": {"0"}}, nil) != nil {
			fmt.Println("taken")
		}
		for lock.Check() == nil {
			if time.Since(began) > 11*time.Second && !began.IsZero() {
				fmt.Println("extended")
				began = time.Now().Add(time.Hour)
			}
			time.Sleep(50 * time.Millisecond)
		}
		fmt.Println("lost")
		return nil
	})
}
`,
    ],
    build:
      "mkdir quorumlock && mv quorumlock.go quorumlock && go mod init example.com/job && go build -o job .",
    start: "./job $ADDRESS",
  },
  shell: {
    needs: ["bash", "curl"],
    files: ["with-lock.sh"],
    program: [
      "job.sh",
      `. ./with-lock.sh
export QUORUM_LOCK_URL=http://$1
with_lock k bash -c '
  . ./with-lock.sh
  curl -sX POST "$QUORUM_LOCK_URL/lock?key=k&waitMs=0" | grep -q LOCK_HELD && echo taken
  sleep 11
  echo extended
  trap "" TERM
  sleep 60
  echo wrong'
echo lost
`,
    ],
    start: "bash job.sh $ADDRESS",
  },
  Java: {
    needs: ["javac"],
    files: ["QuorumLock.java"],
    program: [
      "Job.java",
      `
public class Job {
    public static void main(String[] args) throws Exception {
        QuorumLock.address = args[0];
        var old = new QuorumLock("old");
        old.close();
        try { old.check(); System.out.println("passes after the release"); } catch (IllegalStateException end) {}
        try (var lock = new QuorumLock("k")) {
            var began = System.nanoTime();
            try (var again = new QuorumLock("k", "waitMs=0")) { System.out.println("twice"); }
            catch (IllegalStateException held) { System.out.println("taken"); }
            while (System.nanoTime() - began < 11_000_000_000L) { lock.check(); Thread.sleep(50); }
            System.out.println("extended");
            try { while (true) { lock.check(); Thread.sleep(50); } }
            catch (IllegalStateException end) { System.out.println("lost"); }
        }
    }
}
`,
    ],
    build: "javac Job.java QuorumLock.java",
    start: "java Job $ADDRESS",
  },
  PHP: {
    needs: ["php"],
    files: ["QuorumLock.php"],
    program: [
      "job.php",
      `<?php
require 'QuorumLock.php';
QuorumLock::$address = $argv[1];
$lock = new QuorumLock('k');
$began = hrtime(true);
try { new QuorumLock('k', ['waitMs' => 0]); echo "twice\\n"; } catch (RuntimeException $held) { echo "taken\\n"; }
while (hrtime(true) - $began < 11e9) { $lock->check(); usleep(50000); }
echo "extended\\n";
try { while (true) { $lock->check(); usleep(50000); } } catch (RuntimeException $end) { echo "lost\\n"; }
`,
    ],
    start: "php job.php $ADDRESS",
  },
};

for (const [language, { needs, files, program, build, start }] of Object.entries(CLIENTS)) {
  test.runIf(hasPrograms(...needs))(
    `the client for ${language}`,
    { concurrent: true },
    async ({ cli, folder }) => {
      for (const file of files) copyFileSync(join(EXAMPLES, file), join(folder, file));
      writeFileSync(join(folder, program[0]), program[1]);
      if (build !== undefined) execFileSync("sh", ["-c", build], { cwd: folder, stdio: "pipe" });
      const server = cli(["serve", "--listen", "0", "--backend", `sqlite:${folder}/locks.db`]);
      const address = (): string | undefined => /serves locks at (\S+)/.exec(server.stderr())?.[1];
      await waitUntil({ what: "the server", timeoutMs: 60_000 }, async () => address() !== undefined);
      const env = { ...process.env, ADDRESS: address() };
      const job = spawn("sh", ["-c", `exec ${start}`], {
        cwd: folder,
        env,
        stdio: ["ignore", "pipe", "inherit"],
      });
      let said = "";
      job.stdout.setEncoding("utf8").on("data", (text: string) => (said += text));
      const until = (text: string): Promise<void> =>
        waitUntil(
          { what: `${text} after ${JSON.stringify(said)}`, timeoutMs: 60_000 },
          async () => said === text,
        );
      await until("taken\nextended\n");
      server.signal("SIGSTOP");
      await until("taken\nextended\nlost\n");
      server.signal("SIGCONT");
    },
  );
}
