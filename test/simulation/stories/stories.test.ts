/**
 * Plays the stories of this folder. Programs and servers do what a line says, by the shipped code in virtual time,
 * and the indented lines below it tell what followed. `npm test -- test/simulation/stories -u` writes those anew.
 */
import { readdirSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { memory } from "../../../src/backends/memory.js";
import { openSession } from "../../../src/store/session.js";
import { createHighWaterMarks, createLocker, guardInProcess, type Lease } from "../../../src/index.js";
import type { LockerEventName, LockerEvents, QuorumLockError, VoteReport } from "../../../src/index.js";
import { labelOf } from "../../../src/protocol/owner.js";
import { parseMembership } from "../../../src/protocol/membership.js";
import { createVirtualTime, faulty } from "../../../src/testing/index.js";
import { ANY_DEPLOYMENT, drain } from "../../unit/locker/stage.js";

const SERVERS = ["red", "blue", "white"];
/** For the last command of a paragraph, unless a `wait` or a `look` ends it. */
const ANSWERED_MS = 100;

const VOTES: Readonly<Record<VoteReport["vote"], string>> = {
  granted: "yes",
  confirmed: "yes",
  held: "no",
  denied: "no",
  quarantined: "may not vote",
  fault: "no answer",
  "no-answer": "no answer yet",
  "not-asked": "not asked",
};
const NEWS: { readonly [Name in LockerEventName]?: (event: LockerEvents[Name]) => string } = {
  acquired: ({ key, token, validityMs }) => `holds ${key}, token ${token}, for ${seconds(validityMs)}`,
  acquireFailed: ({ key, reason }) => `does not get ${key}: ${reason}`,
  extended: ({ key, remainingMs }) => `holds ${key} for another ${seconds(remainingMs)}`,
  atRisk: ({ key }) => `could not extend ${key}`,
  lost: ({ key, reason }) => `has lost ${key}: ${reason}`,
  released: ({ key }) => `has released ${key}`,
};

const seconds = (ms: number): string => `${Number((ms / 1_000).toFixed(1))}s`;
const msOf = (text: string): number => Number.parseFloat(text) * (text.endsWith("ms") ? 1 : 1_000);

/** Returns a function that runs the commands of a paragraph, and resolves to what was said meanwhile. */
function createWorld(): (commands: readonly string[]) => Promise<readonly string[]> {
  const time = createVirtualTime({ seed: 1, drain });
  const marks = createHighWaterMarks();
  let said: string[] = [];
  let commandAtMs = 0;
  const say = (text: string): void => {
    const ms = time.trueMs() - commandAtMs;
    said.push(`  ${ms > ANSWERED_MS ? `after ${seconds(ms)}: ` : ""}${text}`);
  };

  const servers = SERVERS.map((name) => {
    const clock = time.backendClock();
    const store = memory({ name, clock, newIncarnation: () => `${name}-${clock.nowMs()}` });
    return { name, store, line: faulty(store, { sleep: time.sleep }) };
  });
  const faults: Readonly<Record<string, (server: (typeof servers)[number]) => void>> = {
    hangs: ({ line }) => line.hang(),
    dies: ({ line }) => line.kill(),
    returns: ({ line }) => line.revive(),
    forgets: ({ store }) => store.restart("lost"),
  };

  function start(name: string, known: readonly string[]) {
    const process = time.process();
    const links = servers.map(({ line }) => faulty(line, { sleep: time.sleep, receive: process.awake }));
    const reach = (i: number, ms: number): void => links[i]?.setDelay({ toMs: [ms, ms], backMs: [ms, ms] });
    // Each program is nearest to another server.
    for (const i of links.keys()) reach(i, 1 + ((i + 2 * programs.size) % links.length));
    const backends = links.filter((link) => known.includes(link.name));
    const locker = createLocker({ backends, system: process, label: name, fanOut: "all" });
    for (const [event, textOf] of Object.entries(NEWS)) {
      locker.on(event as "acquired", (news) => {
        // The command that changes the servers has a lock of its own.
        if (news.key.startsWith("quorum-lock:")) return;
        if ("votes" in news) say(news.votes.map((each) => `${each.backend}: ${VOTES[each.vote]}`).join(", "));
        say(`${name} ${(textOf as (event: typeof news) => string)(news)}`);
      });
    }
    return { name, process, reach, locker, leases: new Map<string, Lease>() };
  }
  type Program = ReturnType<typeof start>;
  const programs = new Map<string, Program>();
  const acts: Readonly<Record<string, (by: Program, what: string, how: string) => Promise<unknown>>> = {
    locks: async ({ locker, leases }, key) => leases.set(key, await locker.acquire(key)),
    tries: async ({ locker }, key) => locker.tryAcquire(key),
    extends: async ({ leases }, key) => leases.get(key)?.extend(),
    releases: async ({ leases }, key) => leases.get(key)?.release(),
    async writes({ name, leases }, key) {
      const { token } = leases.get(key) as Lease;
      guardInProcess(marks, { key, token });
      say(`${name} has written with token ${token}`);
    },
    knows: async () => undefined,
    // Above all clocks, so that each server counts on from it.
    raises: async ({ locker }, key) => locker.raiseToken(key, 5_000_000_000_000_000n),
    async runs({ name, locker }, job, planned) {
      const options = { scheduledAt: new Date(`2027-01-15T${planned}Z`) };
      const outcome = await locker.runOnce(job, options, () => say(`${name} runs the ${job} of ${planned}`));
      if (!outcome.ran) say(`${name} skips the ${job} of ${planned}: ${outcome.reason}`);
    },
    changes: async ({ locker }) => locker.changeServers(),
    reaches: async ({ reach }, server, delay) => reach(SERVERS.indexOf(server), msOf(delay)),
    sleeps: async ({ process }, duration) => process.suspend(msOf(duration)),
    crashes: async ({ process }) => process.crash(),
  };

  /** Says what each server has stored: the holder of a key, its highest token, or the servers that decide. */
  async function look(what: string, key = what): Promise<void> {
    const states = servers.map(async ({ name, store }) => {
      const session = openSession(store, { ...ANY_DEPLOYMENT, maxTtlMs: 30_000 });
      const { lock, counter } = await session.inspect(key);
      if (what === "tokens") return `${name}: token ${counter}`;
      if (what !== "servers") return `${name}: ${lock === undefined ? "free" : labelOf(lock.owner)}`;
      const status = await session.peek();
      const set = "identity" in status ? parseMembership(status.identity.membership ?? "") : undefined;
      return `${name}: ${set ? `${set.quorum} of ${set.ids.length}` : "new"}`;
    });
    said.push(`  ${(await Promise.all(states)).join(", ")}`);
  }

  async function run(command: string): Promise<void> {
    const [who = "", does = "", what = "", ...more] = command.split(" ");
    if (who === "wait") return time.advance(msOf(does));
    if (who === "look") return look(what, more[1]);
    commandAtMs = time.trueMs();
    const server = servers.find(({ name }) => name === who);
    if (server !== undefined) return (faults[does] ?? expect.fail(command))(server);
    const program = programs.get(who) ?? start(who, does === "knows" ? [what, ...more] : SERVERS);
    programs.set(who, program);
    const act = acts[does] ?? expect.fail(command);
    act(program, what, more[0] ?? "").catch(({ code }: QuorumLockError) => say(`${who} fails: ${code}`));
  }

  return async (commands) => {
    said = [];
    for (const command of commands) await run(command);
    if (!/^(wait|look) /.test(commands.at(-1) ?? "wait ")) await time.advance(ANSWERED_MS);
    return said;
  };
}

test.each(readdirSync(import.meta.dirname).filter((name) => name.endsWith(".txt")))("%s", async (name) => {
  const play = createWorld();
  const story = readFileSync(`${import.meta.dirname}/${name}`, "utf8").trimEnd();
  const told: string[] = [];
  for (const paragraph of story.split("\n\n")) {
    const lines = paragraph.split("\n").filter((line) => !line.startsWith(" "));
    told.push([...lines, ...(await play(lines.filter((line) => !line.startsWith("#"))))].join("\n"));
  }
  const text = `${told.join("\n\n")}\n`;
  // Tokens are microseconds since 1970. Here the lowest is 1.
  const tokens = [...new Set(text.match(/(?<=token )\d{16}/g))].sort();
  const readable = text.replace(/(?<=token )\d{16}/g, (token) => `${tokens.indexOf(token) + 1}`);
  await expect(readable).toMatchFileSnapshot(`./${name}`);
});
