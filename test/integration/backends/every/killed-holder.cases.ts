/** A process that holds a lock of every kind is killed. */
import { expect } from "vitest";
import type { RecipeCase } from "./recipe-case.js";
import { tryPermitWithDetails, tryWithDetails } from "../../../support/try-with-details.js";

const HELD = { acquired: false, reason: "held" };
/** Longer than the TTL of the holder, which renews its locks. */
const GIVE_UP_AFTER_MS = 5_000;

export const killedHolderCases: readonly RecipeCase[] = [
  {
    name: "all that a process held is free after its TTL when it was killed, and another one leads",
    async run(hosts) {
      const holder = await hosts.holder();
      const [locker, other] = [await hosts.locker(), await hosts.locker()];
      const keys = [`${hosts.prefix}a`, `${hosts.prefix}b`];
      const semaphore = locker.semaphore(`${hosts.prefix}s`, { permits: 1 });
      const lock = locker.readWriteLock(`${hosts.prefix}rw`);
      const tokens: number[] = [];
      const leaders = Promise.all(
        [locker, other].map((each) =>
          each.runAsLeader(`${hosts.prefix}l`, {}, ({ token }) => void tokens.push(token)),
        ),
      );
      // If something fails before these are awaited, closing their lockers settles them.
      leaders.catch(() => undefined);

      expect(await lock.withRead(() => "beside it")).toBe("beside it");
      const refused = lock.withWrite({ waitMs: GIVE_UP_AFTER_MS }, () => "written");
      await expect(refused).rejects.toMatchObject({ code: "LOCK_HELD" });
      expect(await tryWithDetails(locker, keys)).toMatchObject(HELD);
      expect(await tryPermitWithDetails(semaphore)).toMatchObject(HELD);
      expect(tokens).toEqual([]);

      await holder.kill();
      expect(await locker.withLock(keys, (lease) => lease.tokens.size)).toBe(2);
      expect(await semaphore.withPermit(({ permit }) => permit)).toBe(1);
      expect(await lock.withWrite(() => "written")).toBe("written");
      await leaders;
      const [first = 0, second = 0] = tokens;
      expect(second).toBeGreaterThan(first);
    },
  },
];
