/** The last release and the current code exclude each other, with every kind of lock on every store. */
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { promisify } from "node:util";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { AcquireOptions, Locker } from "../../../../src/index.js";
import { chosenStores, describeStore, start, type Running, type StoreOfKind } from "../every/store.js";
import { DIRECTIONS, type Version } from "./versions.js";

type Work = (lease: object) => Promise<unknown>;
type Use = (locker: Locker, name: string, options: AcquireOptions, work: Work) => Promise<unknown>;

const HOUR_MS = 3_600_000;
const PERMITS = 3;
const HELD = { code: "LOCK_HELD" };
const noWork = async (): Promise<void> => undefined;

const permit: Use = (locker, name, options, work) =>
  locker.semaphore(name, { permits: PERMITS }).withPermit(options, work);

const USES = {
  lock: (locker, name, options, work) => locker.withLock(name, options, work),
  "long lock": (locker, name, options, work) => locker.withLock(name, { ...options, ttlMs: HOUR_MS }, work),
  "reentrant lock": (locker, name, options, work) =>
    locker.withLock(name, { ...options, reentrant: true }, work),
  "lock on two keys": (locker, name, options, work) =>
    locker.withLock([`${name} too`, name], options, ({ tokens }) => work({ token: tokens.get(name) })),
  leader: (locker, name, _, work) => locker.runAsLeader(name, {}, work),
  permit,
  "full semaphore": (locker, name, options, work) => {
    const take = (left: number): Promise<unknown> =>
      permit(locker, name, options, left === 1 ? work : () => take(left - 1));
    return take(PERMITS);
  },
  reader: (locker, name, options, work) => locker.readWriteLock(name).withRead(options, work),
  writer: (locker, name, options, work) => locker.readWriteLock(name).withWrite(options, work),
} satisfies Record<string, Use>;

/** A holder, a rival that it excludes, and whether their tokens are in one sequence. */
const CONFLICTS: readonly (readonly [keyof typeof USES, keyof typeof USES, boolean])[] = [
  ["lock", "lock", true],
  ["long lock", "lock", true],
  ["reentrant lock", "reentrant lock", true],
  ["lock on two keys", "lock", true],
  ["lock", "lock on two keys", true],
  ["leader", "lock", true],
  ["full semaphore", "permit", false],
  ["reader", "writer", false],
  ["writer", "reader", false],
  ["writer", "writer", true],
];

function itSharesServers(store: StoreOfKind, first: Version, second: Version): void {
  let servers: readonly Running[] = [];
  let holder: Locker;
  let rival: Locker;

  beforeAll(async () => {
    servers = await Promise.all(Array.from({ length: store.kind === "redis" ? 3 : 1 }, () => start(store)));
    const backends = servers.map(({ url }) => url);
    const open = async (version: Version): Promise<Locker> => {
      const locker = await version.load("config").openLocker({ backends, label: version.name });
      // A single memcached is worth a warning.
      locker.on("warning", () => undefined);
      return locker;
    };
    holder = await open(first);
    await holder.admin.bootstrap();
    rival = await open(second);
  });
  afterAll(async () => {
    await Promise.all([holder?.close(), rival?.close()]);
    await Promise.all(servers.map((server) => server.stop()));
  });

  test("the other version needs no quarantine", async () => {
    const health = await rival.admin.checkHealth();
    expect(health).toMatchObject(servers.map(() => ({ status: { reply: { kind: "in-service" } } })));
  });

  test.for(CONFLICTS)("a %s excludes a %s until it is released", async ([held, wanted, sharesTokens]) => {
    const name = `${held} {and} ${wanted}/ü`;
    const tokens: unknown[] = [];
    const noteToken: Work = async (lease) => tokens.push(Reflect.get(lease, "token"));
    let refusal: unknown;
    let waiting: Promise<unknown> | undefined;

    await USES[held](holder, name, {}, async (lease) => {
      await noteToken(lease);
      refusal = await USES[wanted](rival, name, { waitMs: 0 }, noWork).catch((error: unknown) => error);
      waiting = USES[wanted](rival, name, {}, noteToken);
    });
    await waiting;

    expect(refusal).toMatchObject(HELD);
    if (sharesTokens) expect(tokens[1]).toBeGreaterThan(Number(tokens[0]));
  });

  test("a counter that is ahead of the clock is continued", async () => {
    const ahead = (Date.now() + HOUR_MS) * 1_000;
    await holder.admin.raiseToken("raised", ahead);
    expect(await rival.withLock("raised", ({ token }) => token)).toBeGreaterThan(ahead);
  });

  test("readers don't exclude each other", async () => {
    const read = (locker: Locker, work: Work): Promise<unknown> => USES.reader(locker, "shared", {}, work);
    expect(await read(holder, () => read(rival, async () => "both"))).toBe("both");
  });

  test("a minimum hold outlasts its callback", async () => {
    const ran: string[] = [];
    await holder.tryWithLock("hold", { minHoldMs: HOUR_MS }, () => ran.push(first.name));
    await rival.tryWithLock("hold", { minHoldMs: HOUR_MS }, () => ran.push(second.name));
    expect(ran).toEqual([first.name]);
    // Neither version can know what has become of the other's callback.
    expect(await rival.admin.inspect("hold")).not.toMatchObject({ job: "finished" });
  });

  test("a detached lock stays, until the other version releases it", async () => {
    const text = await (
      await holder.acquire("detached", { ttlMs: HOUR_MS, keepAlive: false })
    ).detach({ mayEndEarly: true });
    await expect(rival.acquire("detached", { waitMs: 0 })).rejects.toMatchObject(HELD);
    expect(await rival.releaseDetached(text)).toBe("released");
  });

  test("the other version sees who holds a lock or writes", async () => {
    const label = first.name;
    await holder.withLock("shown", async (lease) => {
      const { token, ownerHash } = lease.toJSON();
      expect(await rival.getHolder("shown")).toMatchObject({ label, token });
      expect(await rival.admin.inspect("shown")).toMatchObject({ state: "held", label, token, ownerHash });
    });
    const written = await USES.writer(holder, "written", {}, () => rival.admin.inspect("written"));
    expect(written).toMatchObject({ readers: [], writers: [{ state: "held", label }] });
  });

  test("run --min-hold skips a command that the other version has run", async () => {
    const backends = servers.flatMap(({ url }) => ["--backend", url]);
    const args = [
      "run",
      ...backends,
      "--key",
      "cron",
      "--label",
      "job",
      "--min-hold",
      "1h",
      "--",
      "echo",
      "ran",
    ];
    const run = async ({ command }: Version): Promise<string> =>
      (await promisify(execFile)(process.execPath, [command, ...args])).stdout;
    expect([await run(first), await run(second)]).toEqual(["ran\n", ""]);
  });

  test.each([
    { end: "succeeds", script: "sleep 6", code: 0 },
    { end: "is killed", script: "kill -KILL $PPID", code: 65 },
  ])(
    "run --min-hold exits with $code beside the other version's run that $end",
    async ({ end, script, code }) => {
      const backends = servers.flatMap(({ url }) => ["--backend", url]);
      const run = ({ command }: Version, job: string) =>
        spawn(process.execPath, [
          command,
          "run",
          ...backends,
          "--key",
          end,
          "--ttl",
          "3s",
          "--min-hold",
          "30s",
          "--",
          "sh",
          "-c",
          job,
        ]);
      const earlier = run(first, `echo started; ${script}`);
      const hasEnded = once(earlier, "close");
      await once(earlier.stdout, "data");
      expect(await once(run(second, "exit 9"), "exit")).toEqual([code, null]);
      await hasEnded;
    },
  );
}

for (const store of await chosenStores()) {
  await describeStore(store, "recipes", () => {
    for (const { title, first, second } of DIRECTIONS)
      describe(title, () => itSharesServers(store, first, second));
  });
}
