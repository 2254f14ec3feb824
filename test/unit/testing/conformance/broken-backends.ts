/**
 * Backends with one bug each: the memory adapter, except that it ignores part of a request, gives a wrong
 * reply, or does nothing. They prove that every conformance case can fail.
 */
import type {
  AcquireReply,
  Backend,
  BackendSession,
  Deployment,
} from "../../../../src/core/store/backend.js";
import { memory, type MemoryClock } from "../../../../src/backends/memory.js";
import { openSession } from "../../../../src/core/session/session.js";
import type { Store, Write } from "../../../../src/core/store/store.js";
import { localBatches, type Requests } from "../../../simulation/batches.js";
import { changed } from "../../../support/vitest/changed.js";
import { sessionsOf, type MakeBackend, type Restartable } from "./virtual-context.js";

type Fault = (sound: Restartable, clock: MemoryClock) => Partial<Restartable>;
type Granted = Extract<AcquireReply, { kind: "granted" }>;

/** Overrides methods of each session. */
const session =
  (difference: (sound: BackendSession) => Partial<BackendSession>): Fault =>
  ({ open }) => ({
    open(deployment) {
      const sound = open(deployment);
      return changed(sound, difference(sound));
    },
  });

/** Overrides the settings that the client asked for. */
const settings =
  (others: (asked: Deployment) => Partial<Deployment>): Fault =>
  ({ open }) => ({ open: (asked) => open({ ...asked, ...others(asked) }) });

/** Overrides methods of each store, and disables the fast path, which most stores lack. */
const store =
  (difference: (sound: Store<unknown>) => Partial<Store<unknown>>): Fault =>
  ({ backend: sound, capabilities }, clock) => {
    if (sound === undefined) return {};
    const open: Backend["open"] = (deployment) => {
      const honest = sound.open(deployment);
      return changed(honest, { fast: undefined, wakeUps: undefined, ...difference(honest) });
    };
    const backend = { ...sound, open };
    return {
      backend,
      capabilities: { ...capabilities, wakes: false },
      open: (deployment) => openSession(backend, deployment, { monotonicMs: () => clock.nowMs() }),
    };
  };

/** Gives each store the batch methods of the simulation, except for those that `difference` overrides. */
const batches = (difference: (sound: Requests) => Partial<Requests>): Fault =>
  store((plain) => {
    const sound = localBatches(plain, "transaction");
    return { ...sound, ...difference(sound) };
  });

/** Changes each write on its way to the store. */
const writing = (change: (write: Write<unknown>) => Write<unknown>): Fault =>
  store((sound) => ({ write: ([write], condition) => sound.write([change(write)], condition) }));

const granted = (change: (reply: Granted) => Partial<Granted>): Fault =>
  session((sound) => ({
    async acquire(asked) {
      const reply = await sound.acquire(asked);
      return reply.kind === "granted" ? { ...reply, ...change(reply) } : reply;
    },
  }));

const lasting = (change: (ttlMs: number) => number): Fault =>
  session((sound) => ({
    acquire: (asked) => sound.acquire({ ...asked, ttlMs: change(asked.ttlMs) }),
    extend: (asked) => sound.extend({ ...asked, ttlMs: asked.ttlMs && change(asked.ttlMs) }),
  }));

const keys = (stored: (key: string) => string): Fault =>
  session((sound) => ({
    acquire: (asked) => sound.acquire({ ...asked, key: stored(asked.key) }),
    extend: (asked) => sound.extend({ ...asked, key: stored(asked.key) }),
    release: (key, ...more) => sound.release(stored(key), ...more),
    forceRelease: (key, isTarget) => sound.forceRelease(stored(key), isTarget),
    inspect: (key) => sound.inspect(stored(key)),
  }));

const holderOf = async (sound: BackendSession, key: string, otherwise: string): Promise<string> =>
  (await sound.inspect(key)).lock?.owner ?? otherwise;

/** The broken backends, by description. */
export const FAULTS: Readonly<Record<string, Fault>> = {
  "writes a record under any metadata record": store((sound) => ({
    write: (writes, condition) => sound.write(writes, { ...condition, underMetadata: false }),
  })),
  "returns a batch of reads in the order of its keys": batches((sound) => ({
    read: (names, intent) => sound.read(names.toSorted(), intent),
  })),
  "reports the skipped writes of a batch as written": batches((sound) => ({
    write: async (...args) =>
      (await sound.write(...args)).map((each) => (each === "skipped" ? "written" : each)),
  })),
  "writes a batch under any metadata record": batches((sound) => ({
    write: (writes, condition) =>
      sound.write(writes, { ...condition, underMetadata: condition.underMetadata && writes.length === 1 }),
  })),
  "replaces any metadata record": store((sound) => ({
    async swapMetadata(text, _, origin) {
      return sound.swapMetadata(
        text,
        (await sound.read([], { mayLockForMs: undefined })).metadata?.version,
        origin,
      );
    },
  })),
  "replaces any record": store((sound) => ({
    async write([write], condition) {
      for (let tries = 0; tries < 100; tries++) {
        const { found } = await sound.read([write.name], { mayLockForMs: undefined });
        const outcomes = await sound.write([{ ...write, version: found[0]?.version }], condition);
        if (outcomes[0] !== "conflict") return outcomes;
      }
      return ["conflict"];
    },
  })),
  "grants a lock that another has": session((sound) => ({
    acquire: async (asked) =>
      sound.acquire({ ...asked, owner: await holderOf(sound, asked.key, asked.owner) }),
  })),
  "grants every fifth key twice": session((sound) => {
    const contested = new Set<string>();
    return {
      async acquire(asked) {
        const reply = await sound.acquire(asked);
        const isWrong = reply.kind === "held" && contested.add(asked.key).size % 5 === 0;
        return isWrong ? { kind: "granted", fence: asked.proposal, identity: reply.identity } : reply;
      },
    };
  }),
  "stores at most an hour of a TTL": lasting((ttlMs) => Math.min(ttlMs, 3_600_000)),
  "counts the retention from the write": writing((write) => {
    const { value, seen } = write;
    const lockMs = Math.max(0, (value.lock?.expiresAt ?? 0) - seen.now.atMostMs);
    return { ...write, value: { ...value, retainUntil: value.retainUntil - lockMs } };
  }),
  "counts refused requests": session((sound) => ({
    async acquire(asked) {
      const reply = await sound.acquire(asked);
      const { counter } = await sound.inspect(asked.key);
      if (reply.kind === "held") await sound.raiseCounter(asked.key, counter + 1n);
      return reply;
    },
  })),
  "lengthens the lock to a rival's longer TTL": session((sound) => ({
    async acquire(asked) {
      const reply = await sound.acquire(asked);
      if (reply.kind !== "held") return reply;
      const { lock } = await sound.inspect(asked.key);
      if (lock !== undefined) await sound.extend({ ...asked, owner: lock.owner, token: 1n, mayHeal: false });
      return reply;
    },
  })),
  "lengthens the lock for a duplicate": session((sound) => ({
    async acquire(asked) {
      const reply = await sound.acquire(asked);
      if (reply.kind === "granted") await sound.extend({ ...asked, token: 1n, mayHeal: false });
      return reply;
    },
  })),
  "treats a duplicate as a new grant": session((sound) => ({
    async acquire(asked) {
      await sound.release(asked.key, asked.owner);
      return sound.acquire(asked);
    },
  })),
  "replies to a duplicate with the counter": session((sound) => ({
    async acquire(asked) {
      const reply = await sound.acquire(asked);
      return reply.kind === "granted" ? { ...reply, fence: (await sound.inspect(asked.key)).counter } : reply;
    },
  })),
  "gives every duplicate another fence": session((sound) => {
    const grants = new Map<string, bigint>();
    return {
      async acquire(asked) {
        const reply = await sound.acquire(asked);
        if (reply.kind !== "granted") return reply;
        const times = grants.get(asked.owner) ?? 0n;
        grants.set(asked.owner, times + 1n);
        return { ...reply, fence: reply.fence + times };
      },
    };
  }),
  "skips every other fence": session((sound) => ({
    async acquire(asked) {
      const reply = await sound.acquire(asked);
      if (reply.kind === "granted") await sound.raiseCounter(asked.key, reply.fence + 1n);
      return reply;
    },
  })),
  "keeps 14 digits of a fence": granted(({ fence }) => ({ fence: BigInt(Number(fence).toPrecision(14)) })),
  "creates a new identity object for each reply": granted(({ identity }) => ({ identity: { ...identity } })),
  "ignores proposals": session((sound) => ({
    acquire: (asked) => sound.acquire({ ...asked, proposal: 1n }),
  })),
  "reports the full TTL of another owner's lock": session((sound) => ({
    async acquire(asked) {
      const reply = await sound.acquire(asked);
      return reply.kind === "held" ? { ...reply, remainingMs: asked.ttlMs } : reply;
    },
  })),
  "ends locks a millisecond early": lasting((ttlMs) => ttlMs - 1),
  "ends locks late": lasting((ttlMs) => 2 * ttlMs),
  "extends for anybody": session((sound) => ({
    extend: async (asked) => sound.extend({ ...asked, owner: await holderOf(sound, asked.key, asked.owner) }),
  })),
  "ignores the token of an extension": session((sound) => ({
    extend: (asked) => sound.extend({ ...asked, token: 1n }),
  })),
  "raises any grant of its owner": session((sound) => ({
    extend: (asked) => sound.extend({ ...asked, fence: undefined }),
  })),
  "lengthens a lock that it raises": session((sound) => ({
    extend: (asked) => sound.extend({ ...asked, ttlMs: asked.ttlMs || 20_000 }),
  })),
  "lowers the counter with a raise": session((sound) => {
    let last: bigint | undefined;
    return {
      extend(asked) {
        if (asked.fence !== undefined) last = asked.token;
        return sound.extend(asked);
      },
      async inspect(key) {
        const found = await sound.inspect(key);
        return last !== undefined && last < found.counter ? { ...found, counter: last } : found;
      },
    };
  }),
  "heals without being asked": session((sound) => ({
    extend: (asked) => sound.extend({ ...asked, mayHeal: true }),
  })),
  "never heals": session((sound) => ({ extend: (asked) => sound.extend({ ...asked, mayHeal: false }) })),
  "releases for anybody": session((sound) => ({
    release: async (key, owner, ticket) => sound.release(key, await holderOf(sound, key, owner), ticket),
  })),
  "shortens for anybody": session((sound) => ({
    shorten: async (key, owner, ttlMs) => sound.shorten(key, await holderOf(sound, key, owner), ttlMs),
  })),
  "shortens nothing": session(() => ({ shorten: async () => "released" })),
  "releases nothing": session(() => ({ release: async () => "released" })),
  "denies that it released": session((sound) => ({
    release: async (...asked) => (await sound.release(...asked)) && "not-owner",
  })),
  "says released whatever was there": session((sound) => ({
    release: async (...asked) => (await sound.release(...asked)) && "released",
  })),
  "ignores the ticket of a release": session((sound) => ({
    release: (key, owner) => sound.release(key, owner),
  })),
  "forces no release": session(() => ({ forceRelease: async () => true })),
  "shows no counter": session((sound) => ({
    inspect: async (key) => ({ ...(await sound.inspect(key)), counter: 0n }),
  })),
  "shows more time than a lock has": session((sound) => ({
    async inspect(key) {
      const { lock, ...rest } = await sound.inspect(key);
      return { ...rest, lock: lock && { ...lock, remainingMs: lock.remainingMs + 1_000 } };
    },
  })),
  "raises no counter": session(() => ({ raiseCounter: async (_key, token) => token })),
  "trims keys": keys((key) => key.trimEnd()),
  "folds keys": keys((key) => key.toLowerCase()),
  "cuts keys": keys((key) => key.slice(0, 255)),
  "has one lock for all keys": keys(() => "k"),
  "lists keys with any prefix": session((sound) => ({
    list: (asked) => sound.list({ ...asked, prefix: "" }),
  })),
  "lists one page": session((sound) => ({
    list: async (asked) => ({ ...(await sound.list(asked)), next: undefined }),
  })),
  "stores a membership whatever its incarnation": session((sound) => ({
    async writeMembership(write) {
      const { identity } = await sound.readMembership({ readOnly: false });
      return sound.writeMembership({ ...write, incarnation: identity?.incarnation ?? "" });
    },
  })),
  "starts no quarantine with a new membership": session((sound) => ({
    writeMembership: (write) => sound.writeMembership({ ...write, skipsQuarantine: true }),
  })),
  "quarantines an initial member": session((sound) => ({
    async writeMembership(write) {
      const skipsQuarantine = write.skipsQuarantine && write.membership.initialMembers.length === 0;
      return sound.writeMembership({ ...write, skipsQuarantine });
    },
  })),
  "has no room for a long membership": session((sound) => ({
    writeMembership: ({ membership, ...write }) =>
      sound.writeMembership({
        ...write,
        membership: { ...membership, servers: membership.servers.map((each) => each.slice(0, 99)) },
      }),
  })),
  "lets its first reader set it up": session((sound) => ({
    async status() {
      if ((await sound.status()).kind === "blank") await sound.quarantine();
      return sound.status();
    },
  })),
  "writes its metadata record on a peek": session((sound) => ({ peek: () => sound.status() })),
  "begins no quarantine": session(() => ({ quarantine: async () => undefined })),
  "says nothing about its server": session(() => ({
    checkHealth: async () => ({ server: "", wallMs: undefined, findings: [] }),
  })),
  "wakes nobody": session(() => ({ watch: () => () => undefined })),
  "lets nobody leave": session(() => ({ leave: async () => undefined })),
  "frees all locks when a session is closed": session((sound) => ({
    async close() {
      const { keys } = await sound.list({ prefix: "", cursor: undefined, pageSize: 100 });
      for (const key of keys) await sound.forceRelease(key);
    },
  })),
  "has no quarantine": settings(() => ({ restartGuard: "off" })),
  "has a quarantine without a guard": settings(() => ({ restartGuard: "on" })),
  "has half a quarantine": settings(({ quarantineMs }) => ({ quarantineMs: quarantineMs / 2 })),
  "has a quarantine that is too long": settings(({ quarantineMs }) => ({ quarantineMs: 2 * quarantineMs })),
  "serves clients with another maxValidityMs": settings(() => ({ maxValidityMs: 60_000 })),
  "serves clients with another membership id": settings(({ list }) => ({ list: { ...list, id: "test" } })),
  "refuses clients with another clock skew": settings((asked) => ({
    maxValidityMs: asked.maxValidityMs + asked.clockSkewMs,
  })),
  "takes any proposal": settings(() => ({ clockSkewMs: 1e12 })),
  "purges counters early": settings(() => ({ tokenRetentionMs: 1 })),
  "restarts unnoticed": () => ({ restart: () => undefined }),
  "is not as durable as it says": ({ capabilities }) => ({
    capabilities: { ...capabilities, durable: true },
  }),
};

/** Returns a backend with that bug. */
export const brokenBackend =
  (fault: Fault): MakeBackend =>
  (clock, newIncarnation) => {
    const plain = sessionsOf(memory({ clock, newIncarnation }), clock);
    // So that the cases about a clock that was set run, too.
    const sound: Restartable = { ...plain, capabilities: { ...plain.capabilities, expiryClock: "wall" } };
    return { ...sound, ...fault(sound, clock) };
  };
