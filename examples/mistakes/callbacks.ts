/** The examples of docs/locking/common-mistakes.md. Only copy the code that is marked as right. */
import { once } from "node:events";
import type { Readable, Writable } from "node:stream";
import { pipeline } from "node:stream/promises";
import type { Locker } from "quorum-lock";

type Cancelable = { signal?: AbortSignal | undefined };

/** The rest of the application. */
export interface App {
  locker: Locker;
  invoices: number[];
  charge(invoice: number): Promise<void>;
  rows: Readable;
  file: Writable;
  pages: string[];
  load(page: string, options?: Cancelable): Promise<void>;
  rebuild(options?: Cancelable): Promise<void>;
  sleep(ms: number): Promise<void>;
  db: { transaction(callback: (tx: object) => Promise<void>): Promise<void> };
  deposit(tx: object): Promise<void>;
  consumer: { start(): Promise<void>; stop(): Promise<void> };
  shutdown: AbortSignal;
}

export const notAwaiting = {
  async wrong({ locker, invoices, charge }: App) {
    // #region notAwaiting
    // Wrong
    await locker.withLock("billing", () => invoices.forEach(async (invoice) => await charge(invoice)));
    // #endregion
  },
  async right({ locker, invoices, charge }: App) {
    // #region notAwaiting
    // Right
    await locker.withLock("billing", async () => {
      for (const invoice of invoices) await charge(invoice);
    });
    // #endregion
  },
};

export const returningStream = {
  async wrong({ locker, rows, file }: App) {
    // #region returningStream
    // Wrong
    await locker.withLock("export", () => rows.pipe(file));
    // #endregion
  },
  async right({ locker, rows, file }: App) {
    // #region returningStream
    // Right
    await locker.withLock("export", ({ signal }) => pipeline(rows, file, { signal }));
    // #endregion
  },
};

export const ignoringSignal = {
  async wrong({ locker, pages, load }: App) {
    // #region ignoringSignal
    // Wrong
    await locker.withLock("import", () => Promise.all(pages.map((page) => load(page))));
    // #endregion
  },
  async right({ locker, pages, load }: App) {
    // #region ignoringSignal
    // Right
    await locker.withLock("import", ({ signal }) => Promise.all(pages.map((page) => load(page, { signal }))));
    // #endregion
  },
};

export const releasingEarly = {
  async wrong({ locker, pages, load }: App) {
    // #region releasingEarly
    // Wrong
    const lease = await locker.acquire("import");
    const { signal } = lease;
    await Promise.all(pages.map((page) => load(page, { signal }))).finally(() => lease.release());
    // #endregion
  },
  async right({ locker, pages, load }: App) {
    // #region releasingEarly
    // Right
    await locker.withLock("import", ({ signal }) => Promise.all(pages.map((page) => load(page, { signal }))));
    // #endregion
  },
};

export const racingTimer = {
  async wrong({ locker, rebuild, sleep }: App) {
    // #region racingTimer
    // Wrong
    await locker.withLock("cache", () => Promise.race([rebuild(), sleep(5_000)]));
    // #endregion
  },
  async right({ locker, rebuild }: App) {
    // #region racingTimer
    // Right
    await locker.withLock("cache", { callbackTimeoutMs: 5_000 }, ({ signal }) => rebuild({ signal }));
    // #endregion
  },
};

export const racingAcquire = {
  async wrong({ locker, rebuild, sleep }: App) {
    // #region racingAcquire
    // Wrong
    const lease = await Promise.race([locker.acquire("cache"), sleep(100)]);
    if (lease) await rebuild().finally(() => lease.release());
    // #endregion
  },
  async right({ locker, rebuild }: App) {
    // #region racingAcquire
    // Right
    await locker.withLock("cache", { waitMs: 100 }, () => rebuild()); // throws LOCK_HELD after 100 ms
    // #endregion
  },
};

export const returningUnderUsing = {
  async wrong({ locker, rebuild }: App) {
    // #region returningUnderUsing
    // Wrong
    await using lease = await locker.acquire("cache");
    return rebuild({ signal: lease.signal });
    // #endregion
  },
  async right({ locker, rebuild }: App) {
    // #region returningUnderUsing
    // Right
    await using lease = await locker.acquire("cache");
    return await rebuild({ signal: lease.signal });
    // #endregion
  },
};

export const insideTransaction = {
  async wrong({ locker, db, deposit }: App) {
    // #region insideTransaction
    // Wrong
    await db.transaction((tx) => locker.withLock("account:7", () => deposit(tx)));
    // #endregion
  },
  async right({ locker, db, deposit }: App) {
    // #region insideTransaction
    // Right
    await locker.withLock("account:7", () => db.transaction((tx) => deposit(tx)));
    // #endregion
  },
};

export const uncheckedTry = {
  async wrong({ locker, rebuild }: App) {
    // #region uncheckedTry
    // Wrong
    await using lease = await locker.tryAcquire("cache");
    await rebuild({ signal: lease?.signal });
    // #endregion
  },
  async right({ locker, rebuild }: App) {
    // #region uncheckedTry
    // Right
    await locker.tryWithLock("cache", () => rebuild());
    // #endregion
  },
};

export const expectingTtl = {
  async wrong({ locker, rebuild }: App) {
    // #region expectingTtl
    // Wrong
    if (await locker.tryAcquire("cache", { ttlMs: 5_000 })) await rebuild();
    // #endregion
  },
  async right({ locker, rebuild }: App) {
    // #region expectingTtl
    // Right
    await locker.tryWithLock("cache", { minHoldMs: 5_000 }, () => rebuild());
    // #endregion
  },
};

export const returningLeader = {
  async wrong({ locker, consumer, shutdown }: App) {
    // #region returningLeader
    // Wrong
    await locker.runAsLeader("consumer", { signal: shutdown }, () => consumer.start());
    // #endregion
  },
  async right({ locker, consumer, shutdown }: App) {
    // #region returningLeader
    // Right
    await locker.runAsLeader("consumer", { signal: shutdown }, async ({ signal }) => {
      await consumer.start();
      if (!signal.aborted) await once(signal, "abort"); // from node:events
      await consumer.stop();
    });
    // #endregion
  },
};
