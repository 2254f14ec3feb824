/**
 * An attempt yields to a rival if backends have fallen silent, but not if they are far away or their replies
 * are unread.
 */
import { describe, expect, test } from "vitest";
import { startedStage, type Client, type Stage } from "../stage.js";
import { tryWithDetails } from "../../../../support/try-with-details.js";

const delay = (roundTripMs: number): { toMs: [number, number]; backMs: [number, number] } => ({
  toMs: [roundTripMs / 2, roundTripMs / 2],
  backMs: [roundTripMs / 2, roundTripMs / 2],
});

/** A rival has the vote of the first backend, and of no other. */
async function heldOnFirst(stage: Stage, key: string): Promise<void> {
  const reply = await stage.session(0).acquire({ key, owner: "another", ttlMs: 60_000, proposal: 1n });
  expect(reply.kind).toBe("granted");
}

function setRoundTrips(client: Client, roundTripsMs: readonly number[]): void {
  client.links.forEach((link, i) => {
    link.setDelay(delay(roundTripsMs[i] ?? 0));
  });
}

async function tries(stage: Stage, client: Client, key: string): Promise<boolean> {
  return (await stage.wait(tryWithDetails(client.locker, key, { ttlMs: 10_000, keepAlive: false }))).acquired;
}

describe("an attempt that two of three backends would grant, and the first one refuses", () => {
  test.each([
    ["near, the others far", [20, 300, 300]],
    ["as far as the others", [150, 160, 170]],
  ] as const)(
    "wins in a new process that doesn't know the latencies yet: it is %s",
    async (_where, roundTripsMs) => {
      const { stage } = await startedStage();
      await heldOnFirst(stage, "k");
      const client = stage.client({ ttlMs: 10_000 });
      setRoundTrips(client, roundTripsMs);
      expect(await tries(stage, client, "k")).toBe(true);
    },
  );

  test("wins after a stall during which all backends replied", async () => {
    const { stage, ...client } = await startedStage();
    setRoundTrips(client, [4, 5, 6]);
    await heldOnFirst(stage, "k");
    const attempt = tryWithDetails(client.locker, "k", { ttlMs: 10_000, keepAlive: false });
    await stage.time.advance(1);
    client.process.stall(300);
    expect((await stage.wait(attempt)).acquired).toBe(true);
  });

  test.each([
    ["has been silent", false],
    ["has never answered", true],
  ] as const)("gives up long before its deadline if one of those two %s", async (_what, isNew) => {
    const { stage, ...started } = await startedStage();
    await heldOnFirst(stage, "k");
    const client = isNew ? stage.client({ ttlMs: 10_000 }) : started;
    setRoundTrips(client, [4, 5, 6]);
    client.links[2]?.hang();
    const attempt = tryWithDetails(client.locker, "k", { ttlMs: 10_000, keepAlive: false });
    expect(await stage.lasting(attempt)).toBeLessThan(isNew ? 1_200 : 250);
    expect((await attempt).acquired).toBe(false);
    // The backend has already been silent for so long that nobody waits for it.
    expect(
      await stage.lasting(tryWithDetails(client.locker, "k", { ttlMs: 10_000, keepAlive: false })),
    ).toBeLessThan(150);
  });
});

test("of two new processes that try once at the same time, far away, one wins", async () => {
  for (let seed = 1; seed <= 20; seed++) {
    const { stage } = await startedStage({ seed });
    const clients = [stage.client({ ttlMs: 10_000 }), stage.client({ ttlMs: 10_000 })];
    for (const client of clients) {
      for (const link of client.links) link.setDelay({ toMs: [60, 90], backMs: [60, 90] });
    }
    const outcomes = await stage.wait(Promise.all(clients.map(({ locker }) => tryWithDetails(locker, "k"))));
    expect(outcomes.map(({ acquired }) => acquired)).toContain(true);
  }
});
