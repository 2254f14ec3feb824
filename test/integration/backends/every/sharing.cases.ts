/** Semaphores and read/write locks, on every store. */
import { setTimeout as sleep } from "node:timers/promises";
import { expect } from "vitest";
import type { Locker } from "../../../../src/index.js";
import { waitUntil } from "../../../support/servers/wait-until.js";
import type { Hosts, RecipeCase } from "./recipe-case.js";

const HOSTS = 4;
const ROUNDS = 3;
const JOB_MS = 5;

/** Runs `use` several times on each of some hosts, all at the same time. */
async function crowd(hosts: Hosts, use: (locker: Locker, host: number) => Promise<unknown>): Promise<void> {
  const lockers = await Promise.all(Array.from({ length: HOSTS }, () => hosts.locker()));
  const rounds = async (locker: Locker, host: number): Promise<void> => {
    for (let round = 0; round < ROUNDS; round++) await use(locker, host);
  };
  await Promise.all(lockers.map(rounds));
}

export const sharingCases: readonly RecipeCase[] = [
  {
    name: "inspect shows a permit, a reader and a writer, even with the longest owner",
    async run(hosts) {
      const locker = await hosts.locker();
      const name = `${hosts.prefix}shown`;
      const inspect = () => locker.admin.inspect(name);
      const options = { label: "ü".repeat(32), ttlMs: 86_400_000 };
      const none = { state: "held", permits: [], readers: [], writers: [] };
      const one = [{ state: "held", label: options.label }];

      const semaphore = locker.semaphore(name, { permits: 1 });
      expect(await semaphore.withPermit(options, inspect)).toMatchObject({ ...none, permits: one });
      const lock = locker.readWriteLock(name);
      expect(await lock.withRead(options, inspect)).toMatchObject({ ...none, readers: one });
      expect(await lock.withWrite(options, inspect)).toMatchObject({ ...none, writers: one });
    },
  },
  {
    name: "a semaphore: two of four hosts work at once, and each permit has one holder",
    async run(hosts) {
      const held = new Set<number>();
      let most = 0;
      const two = { what: "two hosts have a permit at the same time", timeoutMs: 60_000 };
      await crowd(hosts, (locker) =>
        locker.semaphore(`${hosts.prefix}s`, { permits: 2 }).withPermit(async ({ permit }) => {
          expect(held.has(permit)).toBe(false);
          held.add(permit);
          most = Math.max(most, held.size);
          await waitUntil(two, async () => most === 2);
          held.delete(permit);
        }),
      );
      expect(most).toBe(2);
    },
  },
  {
    name: "a read/write lock: nobody reads or writes beside a writer, and writers have increasing tokens",
    async run(hosts) {
      const inside = { readers: 0, writers: 0 };
      let last = 0;
      await crowd(hosts, async (locker, host) => {
        const lock = locker.readWriteLock(`${hosts.prefix}rw`);
        if (host > 0) {
          await lock.withRead(async () => {
            inside.readers++;
            expect(inside.writers).toBe(0);
            await sleep(JOB_MS);
            inside.readers--;
          });
          return;
        }
        await lock.withWrite(async ({ token }) => {
          inside.writers++;
          expect(inside).toEqual({ readers: 0, writers: 1 });
          expect(token).toBeGreaterThan(last);
          last = token;
          await sleep(JOB_MS);
          inside.writers--;
        });
      });
    },
  },
];
