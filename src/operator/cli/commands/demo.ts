/** `quorum-lock demo`: five backends in this process, two holders and typical faults. */
import { relative } from "node:path";
import { fileURLToPath } from "node:url";
import { setTimeout as delay } from "node:timers/promises";
import { LockHeldError, messageOf, type VoteReport } from "../../../core/errors/errors.js";
import { formatMs } from "../../../core/errors/format.js";
import { memoryGuard } from "../../../guard/memory.js";
import type { Lease } from "../../../core/locker/lease.js";
import { createLocker } from "../../../core/api/create-locker.js";
import type { Locker } from "../../../core/api/locker.js";
import { faulty } from "../../../testing/faulty-backend.js";
import type { Arguments } from "../arguments.js";
import { CommandLineError, EXIT } from "../exit-codes.js";
import { exit } from "../exit.js";
import { wrapped } from "../output/layout.js";
import { coloursOfStdout, print } from "../output/terminal.js";

/** `readMs`: the pause after each step, for reading. */
const SLOW = { ttlMs: 3_000, readMs: 900 };
const FAST = { ttlMs: 1_000, readMs: 0 };
const BACKENDS: readonly string[] = ["red", "green", "blue", "white", "black"];
const KEY = "stock:shoes";
const WAIT_MS = 10_000;

const { bold, dim, good, bad } = coloursOfStdout();

export async function demo(args: Arguments): Promise<number> {
  process.once("SIGINT", () => {
    print("\nStopped. Nothing is left behind: everything ran inside this process.");
    void exit("SIGINT");
  });
  const stage = await setStage(args.has("fast") ? FAST : SLOW);
  const adas = await holdWithThree(stage);
  const bens = await handOver(stage, adas);
  summarise(adas, bens);
  await Promise.all([stage.ada.close(), stage.ben.close()]);
  return EXIT.ok.code;
}

type Stage = Awaited<ReturnType<typeof setStage>>;

/** Five backends, two lockers, and a resource whose guard rejects stale tokens. */
async function setStage({ ttlMs, readMs }: typeof SLOW) {
  const { memory } = await import("../../../backends/memory.js");
  const backends = BACKENDS.map((name) => faulty(memory({ name })));
  const [ada, ben] = [createLocker({ backends, ttlMs }), createLocker({ backends, ttlMs })];
  // The demo describes its outage itself.
  for (const locker of [ada, ben]) locker.on("warning", () => undefined);
  const guard = memoryGuard();
  let stock = "";
  return {
    ttlMs,
    backends,
    ada,
    ben,
    read: () => stock,
    write(lease: Lease, text: string): void {
      guard.check(lease);
      stock = text;
    },
    async say(title: string, ...lines: readonly string[]): Promise<void> {
      print([bold(title), ...lines.map((line) => wrapped(line, "  ")), ""].join("\n"));
      await delay(readMs);
    },
  };
}

async function holdWithThree({ ttlMs, backends, ada, write, say }: Stage): Promise<Lease> {
  const votes = lastVotes(ada);
  await say(
    "A quorum lock in five steps",
    "The backends and the database are simulated in this process.",
    `Five independent backends (${BACKENDS.join(", ")}) decide who gets the lock ${KEY}. ` +
      `Any three of them can grant it, for ${formatMs(ttlMs)} at a time. ` +
      "Ada and Ben both want to update the shoe inventory in a database.",
  );

  const adas = await ada.acquire(KEY, { keepAlive: false });
  write(adas, "Ada: 41 pairs");
  await say(
    "1. Ada asks all five and gets the lock",
    votes(),
    `Her token is ${bold(String(adas.token))}. This is a fencing token: each new holder gets a higher one, and sends it with every write.`,
    `Her lease is valid for another ${formatMs(adas.remainingMs)}, and she renews it before it expires.`,
    `She writes "Ada: 41 pairs". The database accepts the write, because it has seen no higher token.`,
  );

  for (const backend of backends.slice(0, 2)) backend.kill();
  await adas.extend();
  await say(
    `2. Two of the five backends are ${bad("killed")}: ${BACKENDS.slice(0, 2).join(" and ")}`,
    "Ada can still renew her lock:",
    votes(),
    `Three out of five is still a majority. She has another ${formatMs(adas.remainingMs)}, and the same token.`,
  );

  return adas;
}

async function handOver({ ben, read, write, say }: Stage, adas: Lease): Promise<Lease> {
  await adas.extend();
  const leftMs = adas.remainingMs;
  const refused = await ben.acquire(KEY, { waitMs: 0 }).catch((error: unknown) => error);
  if (!(refused instanceof LockHeldError)) throw UNEXPECTED;
  await say(
    `3. Ada's process is ${bad("paused")}`,
    `Imagine a frozen virtual machine. Nothing renews the lock now, and it expires in ${formatMs(leftMs)}.`,
    "Ben tries to acquire it and is denied:",
    votesText(refused.votes),
    "He waits for Ada's lock to expire.",
  );

  const votes = lastVotes(ben);
  const startedMs = performance.now();
  const bens = await ben.acquire(KEY, { waitMs: WAIT_MS, keepAlive: true });
  write(bens, "Ben: 40 pairs");
  await say(
    `4. Ben gets the lock from the remaining three, after ${formatMs(performance.now() - startedMs)}`,
    votes(),
    `His token is ${bold(String(bens.token))}, higher than Ada's. ` +
      'He writes "Ben: 40 pairs". The database accepts the write, and from now on rejects any lower token.',
  );

  // She does not know that she was paused, and does not check her lease first.
  const rejection = rejectionOf(() => write(adas, "Ada: 99 pairs"));
  await say(
    `5. Ada wakes up and tries to write, but is ${good("rejected")}`,
    `The database responds: "${rejection}".`,
    `Had she checked her lease first, it would have said: "${rejectionOf(() => adas.assertHeld())}".`,
    `The inventory still reads "${read()}". Nothing was lost.`,
  );

  return bens;
}

function summarise(adas: Lease, bens: Lease): void {
  const saw =
    "The lock survived the loss of two backends out of five, and passed to Ben when Ada stopped renewing it. The " +
    `fencing token (${adas.token}, then ${bens.token}) stopped her late write.`;
  print(
    [
      bold("What you saw"),
      wrapped(saw, "  "),
      bold("Next"),
      `  Lock a shell command:    ${guide("reference/cli.md")}`,
      `  Use locks in your code:  ${guide("start.md")}`,
      `  Reject late writes:      ${guide("locking/fencing.md")}`,
      `  Read the guarantees:     ${guide("locking/guarantees.md")}`,
    ].join("\n"),
  );
}

/** The real path of a guide, because the demo is often run in a clone, where `DOCS` doesn't exist. */
function guide(file: string): string {
  // This code is published in dist/bin/.
  return relative(process.cwd(), fileURLToPath(new URL(`../../docs/${file}`, import.meta.url)));
}

/** Returns a function that formats the votes for the locker's latest acquire or renewal. */
function lastVotes(locker: Locker): () => string {
  let last: readonly VoteReport[] = [];
  for (const name of ["acquired", "extended"] as const) locker.on(name, ({ votes }) => (last = votes));
  return () => votesText(last);
}

function votesText(votes: readonly VoteReport[]): string {
  const texts = votes.map((vote) => {
    const text = `${vote.backend} ${voteText(vote)}`;
    return vote.vote === "granted" ? good(text) : dim(text);
  });
  return `Votes: ${texts.join(", ")}.`;
}

function voteText({ vote, code }: VoteReport): string {
  if (vote === "granted") return "yes";
  if (vote !== "fault") return vote.replace("-", " ");
  return code === "BACKEND_NOT_CONNECTED" || code === "BACKEND_DISCONNECTED" ? "dead" : (code ?? "failed");
}

function rejectionOf(run: () => void): string {
  try {
    run();
  } catch (error) {
    return messageOf(error);
  }
  throw UNEXPECTED;
}

const UNEXPECTED = new CommandLineError(
  EXIT.problem,
  "the demo did not behave as expected; please report this",
);
