/**
 * Plays the stories of this folder. Each line is a command to a client or a server, which the production code
 * runs in virtual time. The indented lines are the results, and `npm test -- test/simulation/stories -u`
 * regenerates them.
 */
import { readdirSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { memory } from "../../../src/backends/memory.js";
import { openSession } from "../../../src/core/session/session.js";
import { createLocker, type Lease, type LeaseLostError } from "../../../src/index.js";
import { memoryGuard } from "../../../src/guard/memory.js";
import type { LockerEvents, QuorumLockError } from "../../../src/index.js";
import type { LockerEventName } from "../../../src/core/locker/report/events.js";
import type { VoteReport } from "../../../src/core/errors/errors.js";
import { labelOf } from "../../../src/core/protocol/owner.js";
import { createVirtualTime, faulty } from "../../../src/testing/index.js";
import { ANY_DEPLOYMENT, drain } from "../../unit/core/locker/stage.js";
import { tryWithDetails } from "../../support/try-with-details.js";

const SERVERS = ["red", "blue", "white"];
/** For the last command of a paragraph, unless a `wait` or a `show` ends it. */
const ANSWERED_MS = 100;

const VOTES: Readonly<Record<VoteReport["vote"], string>> = {
  granted: "yes",
  free: "has no lock",
  confirmed: "yes",
  held: "no",
  denied: "no",
  quarantined: "may not vote",
  blank: "has no membership",
  fault: "no answer",
  "no-answer": "no answer yet",
  "not-awaited": "not awaited",
  "not-asked": "not asked",
};
const NEWS: { readonly [Name in LockerEventName]?: (event: LockerEvents[Name]) => string } = {
  acquired: ({ key, token, validityMs }) => `holds ${key}, token ${token}, for ${seconds(validityMs)}`,
  acquireFailed: ({ key, reason }) => `does not get ${key}: ${reason}`,
  extended: ({ key, remainingMs }) => `holds ${key} for another ${seconds(remainingMs)}`,
  atRisk: ({ key }) => `could not extend ${key}`,
  released: ({ key }) => `has released ${key}`,
};

const seconds = (ms: number): string => `${Number((ms / 1_000).toFixed(1))}s`;
const msOf = (text: string): number => Number.parseFloat(text) * (text.endsWith("ms") ? 1 : 1_000);

/** Returns a function that runs the commands of a paragraph, and resolves to their output. */
function createWorld(fanOut: "all" | undefined): (commands: readonly string[]) => Promise<readonly string[]> {
  const time = createVirtualTime({ seed: 1, drain });
  const guard = memoryGuard();
  let said: string[] = [];
  let commandAtMs = 0;
  const say = (text: string): void => {
    const ms = time.trueMs() - commandAtMs;
    said.push(`  ${ms > ANSWERED_MS ? `after ${seconds(ms)}: ` : ""}${text}`);
  };

  const servers = SERVERS.map((name) => {
    const clock = time.backendClock();
    const store = memory({ name, clock, newIncarnation: () => `${name}-${clock.nowMs()}` });
    return { name, store, link: faulty(store, { sleep: time.sleep }) };
  });
  const faults: Readonly<Record<string, (server: (typeof servers)[number]) => void>> = {
    hangs: ({ link }) => link.hang(),
    dies: ({ link }) => link.kill(),
    returns: ({ link }) => link.revive(),
    wiped: ({ store }) => store.restart("lost"),
  };

  function start(name: string, known: readonly string[]) {
    const process = time.process();
    const links = servers.map(({ link }) => faulty(link, { sleep: time.sleep, receive: process.awake }));
    const reach = (i: number, ms: number): void => links[i]?.setDelay({ toMs: [ms, ms], backMs: [ms, ms] });
    // Each client is nearest to a different server.
    for (const i of links.keys()) reach(i, 1 + ((i + 2 * clients.size) % links.length));
    const backends = links.filter((link) => known.includes(link.name));
    const locker = createLocker({ backends, system: process, label: name, fanOut });
    for (const [event, textOf] of Object.entries(NEWS)) {
      locker.on(event as "acquired", (news) => {
        if ("votes" in news) say(news.votes.map((each) => `${each.backend}: ${VOTES[each.vote]}`).join(", "));
        say(`${name} ${(textOf as (event: typeof news) => string)(news)}`);
      });
    }
    return { name, process, reach, locker, leases: new Map<string, Lease>() };
  }

  function followed(holder: string, lease: Lease): Lease {
    const { key, signal } = lease;
    signal.addEventListener("abort", () =>
      say(`${holder} has lost ${key}: ${(signal.reason as LeaseLostError).reason}`),
    );
    return lease;
  }

  type Client = ReturnType<typeof start>;
  const clients = new Map<string, Client>();
  const acts: Readonly<Record<string, (by: Client, what: string, ...how: string[]) => Promise<unknown>>> = {
    locks: async ({ name, locker, leases }, key) =>
      leases.set(key, followed(name, await locker.acquire(key, { keepAlive: false }))),
    async tries({ name, locker }, key) {
      const lease = await tryWithDetails(locker, key, { keepAlive: false });
      if (lease.acquired) followed(name, lease);
    },
    extends: async ({ leases }, key) => leases.get(key)?.extend(),
    releases: async ({ leases }, key) => leases.get(key)?.release(),
    async writes({ name, leases }, key) {
      const { token } = leases.get(key) as Lease;
      guard.check({ key, token });
      say(`${name} has written with token ${token}`);
    },
    knows: async () => undefined,
    // Higher than any clock, so that every server counts up from it.
    raises: async ({ locker }, key) => locker.admin.raiseToken(key, 5_000_000_000_000_000),
    changes: async ({ locker }) => locker.admin.changeServers(),
    reaches: async ({ reach }, server, delay = "") => reach(SERVERS.indexOf(server), msOf(delay)),
    sleeps: async ({ process }, duration) => process.suspend(msOf(duration)),
    crashes: async ({ process }) => process.crash(),
  };

  /** Prints what each server stores: the holder of a key, its counter, or its membership. */
  async function show(what: string, key = what): Promise<void> {
    const states = servers.map(async ({ name, store }) => {
      const session = openSession(store, { ...ANY_DEPLOYMENT, maxValidityMs: 30_000 });
      const { lock, counter } = await session.inspect(key);
      if (what === "tokens") return `${name}: token ${counter}`;
      if (what !== "servers") return `${name}: ${lock === undefined ? "free" : labelOf(lock.owner)}`;
      const { membership } = await session.readMembership({ readOnly: true });
      return `${name}: ${membership === undefined ? "blank" : membership.servers.join("+")}`;
    });
    said.push(`  ${(await Promise.all(states)).join(", ")}`);
  }

  async function run(command: string): Promise<void> {
    const [who = "", does = "", what = "", ...more] = command.split(" ");
    if (who === "wait") return time.advance(msOf(does));
    if (who === "show") return show(does, more[0]);
    commandAtMs = time.trueMs();
    const server = servers.find(({ name }) => name === who);
    if (server !== undefined) return (faults[does === "is" ? what : does] ?? expect.fail(command))(server);
    const client = clients.get(who) ?? start(who, does === "knows" ? [what, ...more] : SERVERS);
    clients.set(who, client);
    const act = acts[does] ?? expect.fail(command);
    act(client, what, ...more).catch(({ code }: QuorumLockError) => say(`${who} fails: ${code}`));
  }

  return async (commands) => {
    said = [];
    for (const command of commands) await run(command);
    if (!/^(wait|show) /.test(commands.at(-1) ?? "wait ")) await time.advance(ANSWERED_MS);
    return said;
  };
}

/**
 * These follow a request to the third server, which hedging wouldn't send. All other stories use the default.
 */
const ASK_ALL = new Set(["a-release-overtakes-its-acquire.txt", "a-server-hangs.txt"]);

test.each(readdirSync(import.meta.dirname).filter((name) => name.endsWith(".txt")))("%s", async (name) => {
  const play = createWorld(ASK_ALL.has(name) ? "all" : undefined);
  const story = readFileSync(`${import.meta.dirname}/${name}`, "utf8").trimEnd();
  const played: string[] = [];
  for (const paragraph of story.split("\n\n")) {
    const lines = paragraph.split("\n").filter((link) => !link.startsWith(" "));
    played.push([...lines, ...(await play(lines.filter((link) => !link.startsWith("#"))))].join("\n"));
  }
  const text = `${played.join("\n\n")}\n`;
  // Tokens are microseconds since 1970. Here the lowest is 1.
  const tokens = [...new Set(text.match(/(?<=token )\d{16}/g))].sort();
  const readable = text.replace(/(?<=token )\d{16}/g, (token) => `${tokens.indexOf(token) + 1}`);
  await expect(readable).toMatchFileSnapshot(`./${name}`);
});
