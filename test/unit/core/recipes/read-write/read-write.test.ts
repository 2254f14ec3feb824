import { AsyncResource } from "node:async_hooks";
import { describe, expect, test } from "vitest";
import type { LockHeldError, ReadWriteLock, WriteLease } from "../../../../../src/index.js";
import { createStage, startedClient, type Client, type Stage } from "../../locker/stage.js";

interface Participant extends Client {
  readonly lock: ReadWriteLock;
}

async function clientsOf(stage: Stage, count: number): Promise<readonly Participant[]> {
  const made: Participant[] = [];
  for (let i = 0; i < count; i++) {
    const client = await startedClient(stage);
    for (const link of client.links) link.setDelay({ toMs: [1, 1], backMs: [1, 1] });
    made.push({ ...client, lock: client.locker.readWriteLock("catalogue") });
  }
  return made;
}

async function two(stage: Stage): Promise<readonly [Participant, Participant]> {
  return (await clientsOf(stage, 2)) as unknown as readonly [Participant, Participant];
}

/** Who reads and writes, in the order of beginnings and ends. */
function diary(stage: Stage) {
  const lines: string[] = [];
  return {
    lines,
    job: (name: string, ms: number) => async (): Promise<void> => {
      lines.push(`${name} begins`);
      await stage.time.sleep(ms);
      lines.push(`${name} ends`);
    },
  };
}

describe("a read/write lock", () => {
  test("lets readers in together, in one process and in several", async () => {
    const stage = createStage();
    const [a, b] = await two(stage);
    const { lines, job } = diary(stage);
    const reads = [a, a, b, b].map(({ lock }, i) => lock.withRead(job(`${i}`, 100)));
    expect(await stage.lasting(Promise.all(reads))).toBeLessThan(115);
    expect(lines.slice(0, 4).every((line) => line.endsWith("begins"))).toBe(true);
  });

  test("lets all readers of a process share one slot, which costs one lock", async () => {
    const stage = createStage();
    const [a] = await two(stage);
    await stage.wait(Promise.all(Array.from({ length: 50 }, () => a.lock.withRead(() => undefined))));
    expect(a.events("acquired").map(({ key }) => key)).toEqual([
      expect.stringMatching(/^catalogue#slot-\d+$/),
    ]);
  });

  test("lets readers in that do not wait, while the first of them gets the slot", async () => {
    const stage = createStage();
    const [a] = await two(stage);
    const reads = Array.from({ length: 3 }, (_, i) => a.lock.withRead({ waitMs: 0 }, () => i));
    expect(await stage.wait(Promise.all(reads))).toEqual([0, 1, 2]);
  });

  test("lets as many processes read as there are slots, if all try at the same moment", async () => {
    // If all took several slots at once, a reader would be refused with seed 5.
    for (let seed = 1; seed <= 6; seed++) {
      const stage = createStage({ seed });
      const clients = await clientsOf(stage, 16);
      for (const { links } of clients) {
        for (const link of links) link.setDelay({ toMs: [0.2, 5], backMs: [0.2, 5] });
      }
      const reads = clients.map(({ lock }, i) =>
        lock.withRead({ waitMs: 0 }, () => stage.time.sleep(100).then(() => i)),
      );
      expect(await stage.wait(Promise.all(reads)), `seed ${seed}`).toHaveLength(16);
    }
  });

  test("rejects a call that would block itself at once, and allows a nested read", async () => {
    const stage = createStage();
    const [{ lock }, other] = await two(stage);
    const blocked = {
      code: "LOCK_HELD",
      message: expect.stringMatching(/enclosing withRead or withWrite, so this would deadlock/),
    };
    const write = async (): Promise<unknown> =>
      lock.withWrite(() => "written").catch((error: unknown) => error);
    const read = async (): Promise<unknown> => lock.withRead(() => "read").catch((error: unknown) => error);
    let later: (() => Promise<unknown>) | undefined;
    let writer = Promise.resolve();
    const inRead = lock.withRead(async () => {
      later = AsyncResource.bind(write);
      expect(await write()).toMatchObject(blocked);
      // This writer waits for the reader, who must not wait for the writer.
      writer = other.lock.withWrite(() => undefined);
      await stage.time.sleep(1_200);
      expect(await read()).toBe("read");
    });
    await stage.wait(inRead);
    await stage.wait(writer);
    expect(await stage.wait(lock.withWrite(read))).toMatchObject(blocked);
    expect(await stage.wait(later?.() ?? expect.fail("not bound"))).toBe("written");
  });

  test("lets a writer in alone", async () => {
    const stage = createStage();
    const [a, b] = await two(stage);
    const { lines, job } = diary(stage);
    const jobs = [
      a.lock.withRead(job("read 1", 50)),
      stage.time.sleep(10).then(() => b.lock.withWrite(job("write 1", 50))),
      stage.time.sleep(20).then(() => a.lock.withWrite(job("write 2", 50))),
      stage.time.sleep(30).then(() => b.lock.withRead(job("read 2", 50))),
    ];
    await stage.wait(Promise.all(jobs));
    // The second writer only joins the readers' queue once it has the plain lock.
    expect(lines).toEqual(
      ["read 1", "write 1", "read 2", "write 2"].flatMap((name) => [`${name} begins`, `${name} ends`]),
    );
  });

  test("gives each writer a larger token than all writers before", async () => {
    const stage = createStage();
    const [a, b] = await two(stage);
    const tokens: number[] = [];
    const recordToken = ({ token }: WriteLease): number => tokens.push(token);
    for (const { lock } of [a, b, b, a, b]) {
      await stage.wait(lock.withRead(() => undefined));
      await stage.wait(lock.withWrite(recordToken));
    }
    expect(tokens).toEqual([...new Set(tokens)].sort((x, y) => (x < y ? -1 : 1)));
    expect(tokens).toHaveLength(5);
  });

  test.each([0, 1])(
    "with %i servers hung, lets a writer in about as soon as the current reads end, however long readers have kept coming",
    async (hung) => {
      const stage = createStage();
      const clients = await clientsOf(stage, 3);
      let isOver = false;
      const readers = clients.flatMap(({ lock }) =>
        [0, 1, 2].map(async (i) => {
          await stage.time.sleep(30 * i);
          while (!isOver) await lock.withRead({ waitMs: 60_000 }, () => stage.time.sleep(90));
        }),
      );
      for (const { links } of clients) for (const link of links.slice(0, hung)) link.hang();
      await stage.time.advance(5_500);
      const writing = clients[0]?.lock.withWrite({ waitMs: 60_000 }, () =>
        stage.time.sleep(10),
      ) as Promise<void>;
      expect(await stage.lasting(writing)).toBeLessThan(90 + 50);
      isOver = true;
      await stage.wait(Promise.all(readers));
    },
  );

  test("keeps one slot for each process while readers come and nobody writes", async () => {
    const stage = createStage();
    const [a] = await two(stage);
    let isOver = false;
    const readers = [0, 1, 2].map(async (i) => {
      await stage.time.sleep(1_000 * i);
      while (!isOver) await a.lock.withRead(() => stage.time.sleep(3_000));
    });
    await stage.time.advance(60_000);
    isOver = true;
    await stage.wait(Promise.all(readers));
    expect(a.events("acquired")).toHaveLength(1);
  });

  test.each([0, 1, 2, 3, 4, 5])(
    "lets a reader in with a lock of its own if the last one leaves %i ms after it came",
    async (leavesAfterMs) => {
      const stage = createStage();
      const [a] = await two(stage);
      const startedAtMs = stage.time.trueMs();
      const first = a.lock.withRead(() => stage.time.sleep(1_100 + leavesAfterMs));
      await stage.time.advance(1_100 + (stage.time.trueMs() - startedAtMs) + 2);
      const remaining = a.lock.withRead(({ remainingMs }) => remainingMs);
      expect(await stage.wait(remaining)).toBeGreaterThan(500);
      await stage.wait(first);
    },
  );

  test("lets two writers wait for each other's readers without a deadlock", async () => {
    const stage = createStage();
    const clients = await clientsOf(stage, 6);
    const writes = clients.map(({ lock }) => lock.withWrite({ waitMs: 30_000 }, () => stage.time.sleep(5)));
    expect(await stage.lasting(Promise.all(writes))).toBeLessThan(6 * 40);
  });

  test("ends waits in time, with the signal and on close", async () => {
    const stage = createStage();
    const [a, b] = await two(stage);
    void a.lock.withWrite(() => stage.time.sleep(60_000)).catch(() => undefined);
    await stage.time.advance(100);
    const stop = new AbortController();
    const late = [
      b.lock.withRead({ waitMs: 500 }, fail),
      b.lock.withRead({ waitMs: 400 }, fail),
      b.lock.withWrite({ waitMs: 500 }, fail),
    ];
    const aborted = [
      b.lock.withRead({ signal: stop.signal }, fail),
      b.lock.withWrite({ signal: stop.signal }, fail),
    ];
    const closed = [b.lock.withRead(fail), b.lock.withWrite(fail)];
    for (const each of [...late, ...aborted, ...closed]) each.catch(() => undefined);
    await stage.time.advance(510);
    for (const each of late)
      expect(await stage.error(each)).toMatchObject({ code: "LOCK_HELD", key: "catalogue" });
    stop.abort();
    for (const each of aborted)
      expect(await stage.error(each)).toMatchObject({ code: "ABORTED", key: "catalogue" });
    void b.locker.close();
    for (const each of closed) expect(await stage.error(each)).toMatchObject({ code: "CLOSED" });
    void a.locker.close();
  });

  test("names the holder in a refusal, and not another one who waits", async () => {
    const stage = createStage();
    const [a, b, c] = (await clientsOf(stage, 3)) as [Participant, Participant, Participant];
    const holding = a.lock.withRead(() => stage.time.sleep(30_000));
    await stage.time.advance(100);
    const gate = await stage.wait(b.locker.acquire("catalogue#slot-gate"));
    const behind = c.lock.withWrite({ waitMs: 1_000 }, fail);
    expect(await stage.error(behind)).toMatchObject({ code: "LOCK_HELD", holder: undefined });
    await stage.wait(gate.release());
    const { holder } = (await stage.error(b.lock.withWrite({ waitMs: 5_000 }, fail))) as LockHeldError;
    expect(holder?.label).toContain(`${process.pid}`);
    await stage.wait(holding);
  });

  test("notifies readers and writers of a loss", async () => {
    const stage = createStage();
    const [a, b] = await two(stage);
    const jobs = [
      a.lock.withRead(async ({ signal }) => {
        for (const link of a.links) link.hang();
        await new Promise((resolve) => signal.addEventListener("abort", resolve));
        return "read";
      }),
      stage.time.sleep(3_000).then(() =>
        b.lock.withWrite(async ({ signal }) => {
          for (const link of b.links) link.hang();
          await new Promise((resolve) => signal.addEventListener("abort", resolve));
          return "written";
        }),
      ),
    ];
    expect(await stage.error(jobs[0] as Promise<string>)).toMatchObject({
      code: "LEASE_LOST",
      result: "read",
    });
    expect(await stage.error(jobs[1] as Promise<string>)).toMatchObject({
      code: "LEASE_LOST",
      result: "written",
    });
  });
});

function fail(): never {
  expect.fail("it must not get the lock");
}

describe("a reader that arrives long after another one in its process", () => {
  async function reading() {
    const stage = createStage();
    const [client] = await two(stage);
    client.lock.withRead({ ttlMs: 30_000 }, () => stage.time.sleep(10_000)).catch(() => undefined);
    await stage.time.advance(2_000);
    return { stage, ...client };
  }

  test("gets in without waiting", async () => {
    const { stage, lock } = await reading();
    expect(await stage.wait(lock.withRead({ waitMs: 0 }, () => "read"))).toBe("read");
  });

  test("reports silent backends if it can't find out whether a writer is waiting", async () => {
    const { stage, lock, links } = await reading();
    for (const link of links) link.hang();
    expect((await stage.error(lock.withRead({ waitMs: 200 }, () => undefined))).code).toBe("NO_QUORUM");
  });
});

test("a reader whose signal has aborted doesn't wait behind another reader", async () => {
  const stage = createStage();
  const [writer, { lock }] = await two(stage);
  void writer.lock.withWrite(() => stage.time.sleep(1_000));
  await stage.time.advance(100);
  const first = lock.withRead(() => undefined);
  const second = lock.withRead({ signal: AbortSignal.abort() }, () => undefined);
  expect(await stage.lasting(second)).toBe(0);
  expect((await stage.error(second)).code).toBe("ABORTED");
  await stage.wait(first);
});

test("options that follow the job are rejected, and not ignored", async () => {
  const [{ lock }] = await two(createStage());
  const reading = lock.withRead((() => undefined) as never, { waitMs: 0 } as never);
  await expect(reading).rejects.toThrow("with its options before its callback");
});

test("a writer that has failed holds neither a slot nor the gate", async () => {
  const stage = createStage();
  const [reader, writer] = await two(stage);
  void reader.lock.withRead(() => stage.time.sleep(60_000));
  await stage.time.advance(10);
  await stage.error(writer.lock.withWrite({ waitMs: 50 }, () => undefined));
  expect(await stage.owners("catalogue#slot-gate")).toEqual([undefined, undefined, undefined]);
});

test("a writer gets in if one durable server takes two seconds to vote", async () => {
  const stage = createStage({ n: 1 });
  for (const { capabilities } of stage.memoryBackends) Object.assign(capabilities, { durable: true });
  const { locker, links } = await startedClient(stage, { ttlMs: 30_000 });
  links[0]?.setDelay({ toMs: [0, 0], backMs: [2_000, 2_000] });
  const writing = locker.readWriteLock("k").withWrite({ waitMs: 10_000 }, () => "written");
  expect(await stage.wait(writing)).toBe("written");
});

test("a reader that dies while it waits holds up the others for five seconds at most", async () => {
  const stage = createStage({ n: 1 });
  const [alive, doomed] = await two(stage);
  void alive.lock.withWrite(() => stage.time.sleep(1_000));
  await stage.time.advance(50);
  void doomed.lock.withRead({ ttlMs: 30_000 }, () => undefined);
  await stage.time.advance(200);
  doomed.process.crash();
  expect(await stage.lasting(alive.lock.withRead({ waitMs: 60_000 }, () => undefined))).toBeLessThan(5_000);
});

describe("processes that keep reading", () => {
  /** Four handlers in each process. Resolves to when each read was requested, and how long it had to wait. */
  async function keepReading(stage: Stage, clients: readonly Participant[], forMs: number) {
    const { time } = stage;
    const startedMs = time.trueMs();
    const reads: { readonly atMs: number; readonly waitedMs: number }[] = [];
    const handler = async ({ lock }: Participant): Promise<void> => {
      await time.sleep(100 * time.random());
      while (time.trueMs() < startedMs + forMs) {
        const askedMs = time.trueMs();
        await lock.withRead({ waitMs: 10_000 }, () => {
          reads.push({ atMs: askedMs - startedMs, waitedMs: time.trueMs() - askedMs });
          return time.sleep(50 + 100 * time.random());
        });
      }
    };
    await stage.wait(Promise.all(clients.flatMap((client) => [client, client, client, client].map(handler))));
    return reads;
  }

  test.each<[string, ((writer: Participant, stage: Stage) => Promise<unknown>) | undefined]>([
    ["without a writer", undefined],
    ["once a writer has finished", ({ lock }, { time }) => lock.withWrite(() => time.sleep(50))],
    ["once a writer has given up", ({ lock }) => lock.withWrite({ waitMs: 40 }, fail).catch(() => undefined)],
  ])("never wait %s, up to the limit", async (_, write) => {
    const stage = createStage();
    const [writer, ...readers] = await clientsOf(stage, 17);
    void stage.time.sleep(300).then(() => write?.(writer as Participant, stage));
    const reads = await keepReading(stage, readers, 1_500);
    const settled = reads.filter(({ atMs }) => atMs > (write === undefined ? 200 : 800));
    expect(settled.length).toBeGreaterThan(300);
    expect(Math.max(...settled.map(({ waitedMs }) => waitedMs))).toBeLessThanOrEqual(10);
  });

  test("take turns beyond the limit", async () => {
    const stage = createStage();
    const reads = await keepReading(stage, await clientsOf(stage, 20), 1_500);
    expect(Math.max(...reads.map(({ waitedMs }) => waitedMs))).toBeLessThan(500);
  });
});

describe("tryWithRead and tryWithWrite", () => {
  const tryBoth = async (lock: ReadWriteLock): Promise<unknown> => [
    await lock.tryWithRead(() => "read"),
    await lock.tryWithWrite({ label: "try" }, ({ token }) => typeof token),
  ];

  test("run their callbacks unless they would have to wait", async () => {
    const stage = createStage();
    const [a, b] = await two(stage);
    const inside = (): Promise<unknown> => tryBoth(b.lock);
    expect(await stage.wait(inside())).toEqual([{ result: "read" }, { result: "number" }]);
    expect(await stage.wait(a.lock.withRead(inside))).toEqual([{ result: "read" }, undefined]);
    expect(await stage.wait(a.locker.withLock("catalogue", inside))).toEqual([{ result: "read" }, undefined]);
    expect(await stage.wait(a.lock.withWrite(inside))).toEqual([undefined, undefined]);
  });

  test("leave the lock to a writer that is waiting", async () => {
    const stage = createStage();
    const [a, b] = await two(stage);
    const reading = a.lock.withRead(() => stage.time.sleep(500));
    const writing = stage.time.sleep(50).then(() => b.lock.withWrite(() => undefined));
    await stage.time.advance(100);
    for (const { lock } of [a, b]) expect(await stage.wait(tryBoth(lock))).toEqual([undefined, undefined]);
    await stage.wait(Promise.all([reading, writing]));
  });

  test("reject where they would be skipped every time", async () => {
    const stage = createStage();
    const [{ lock, locker }] = await two(stage);
    for (const nested of [
      () => lock.withWrite(() => lock.tryWithRead(fail)),
      () => lock.withRead(() => lock.tryWithWrite(fail)),
      () => locker.withLock("catalogue", () => lock.tryWithWrite(fail)),
    ])
      expect((await stage.error(nested())).message).toMatch(/would deadlock/);
  });

  test.each(["tryWithRead", "tryWithWrite"] as const)(
    "%s rejects in an outage, and with a wait",
    async (name) => {
      const stage = createStage();
      const [{ lock, links }] = await two(stage);
      const call: ReadWriteLock["tryWithRead"] = lock[name].bind(lock);
      await expect(call({ waitMs: 1 } as never, fail)).rejects.toThrow(`${name} does not wait`);
      for (const link of links) link.kill();
      expect(await stage.error(call(fail))).toMatchObject({ code: "NO_QUORUM" });
    },
  );
});
