/** Servers that hang, crash or lose data. */
import { expect, type TestAPI } from "vitest";
import { acquire, ALICE, BOB, eventually, grant, IN_TIME_MS, timed } from "../../../support/kit.js";
import { attempt, expectClean, expectWakeUp, freshKey, ready, recovers } from "./kit.js";
import { unavailable, type Kit } from "./kit.js";
import type { Store } from "./store.js";

const LONG = { ttlMs: 60_000 };
const CRASH_ROUNDS = 3;

export function itSurvivesOutages(test: TestAPI<Kit>, store: Store): void {
  test("that is paused fails requests in time, and is used again once it resumes", async ({
    running,
    direct: session,
    after,
  }) => {
    const mine = freshKey();
    await grant(session, mine, LONG);
    after(() => running.thaw());
    await running.freeze();
    const others = [session.release(mine, BOB), session.status()].map((each) => timed<unknown>(each));
    // More than there are connections, so that some wait for one.
    const attempts = await Promise.all(Array.from({ length: 12 }, () => attempt(session)));
    expect(attempts.filter(({ fault }) => fault === undefined)).toEqual([]);
    for (const { error } of await Promise.all(others)) unavailable(error);
    await running.thaw();
    await recovers(session);
    expect((await session.inspect(mine)).lock?.owner).toBe(ALICE);
    await expectClean(session, attempts);
    await expectWakeUp(session);
  });

  test("that is killed fails requests at once, executes none of them later, and is used again after a restart", async ({
    running,
    direct: session,
    connect,
    after,
    skip,
  }) => {
    skip(
      store.server === "postgres" && running.pid === undefined,
      "Docker resumes a paused server's child processes just before they die",
    );
    const heldKey = freshKey();
    const before = await session.status();
    const fence = await grant(session, heldKey, LONG);
    let restarted: Promise<void> | undefined;
    after(() => restarted ?? running.restart("kept"));
    await running.freeze();
    const asked = Array.from({ length: 5 }, () => attempt(session));
    await new Promise((resolve) => setTimeout(resolve, 50));
    await running.kill();
    const lost = await Promise.all(asked);
    expect(lost.filter(({ fault }) => fault === undefined)).toEqual([]);

    const fresh = connect(running.port);
    for (const each of [session, fresh]) {
      for (const ask of [
        () => acquire(each, heldKey),
        () => each.release(heldKey, ALICE),
        () => each.status(),
      ]) {
        const { ms, error } = await timed<unknown>(ask());
        const { code, effect, message } = unavailable(error);
        expect({ code, effect }).toEqual({ code: "BACKEND_NOT_CONNECTED", effect: "none" });
        expect(message).toMatch(each === fresh ? /ECONNREFUSED/ : /ECONNREFUSED|ECONNRESET/);
        expect(ms).toBeLessThan(IN_TIME_MS);
      }
    }

    restarted = running.restart("kept");
    await restarted;
    await Promise.all([recovers(session), recovers(fresh)]);
    for (const { key } of lost) expect((await session.inspect(key)).lock).toBeUndefined();
    const status = await session.status();
    if (!running.keepsData || store.distrustsRestarts) {
      expect(status.kind).toBe(running.keepsData ? "quarantined" : "blank");
      return;
    }
    expect(status.identity.incarnation).toBe(before.identity.incarnation);
    expect(await session.inspect(heldKey)).toMatchObject({ lock: { owner: ALICE, fence }, counter: fence });
    expect((await acquire(session, heldKey, { owner: BOB })).kind).toBe("held");
    await expectWakeUp(session);
  });

  test("that is killed the moment it has granted a lock still has the lock, if it is durable", async ({
    running,
    direct: session,
    skip,
  }) => {
    skip(!running.keepsData, "this store keeps nothing on disk");
    for (let round = 0; round < CRASH_ROUNDS; round++) {
      await ready(session);
      // Several at once, so that some are acknowledged while the server is still busy with the disk.
      const keys = Array.from({ length: 4 }, freshKey);
      const fences = await Promise.all(keys.map((key) => grant(session, key, LONG)));
      await running.kill();
      await running.restart("kept");
      await recovers(session);

      const records = await Promise.all(keys.map((key) => session.inspect(key)));
      expect(records).toMatchObject(fences.map((fence) => ({ lock: { owner: ALICE, fence } })));
    }
  });

  test("that lost its data is blank, and has a new incarnation", async ({ running, direct: session }) => {
    const before = await session.status();
    await running.restart("lost");
    await eventually("it is back", () => session.status());
    const after = await session.status();
    expect(after).toMatchObject({ kind: "blank" });
    expect(after.identity.incarnation).not.toBe(before.identity.incarnation);
    expect((await acquire(session, freshKey())).kind).toBe("blank");
  });
}
