import { describe, expect, test } from "vitest";
import type { RedisLike } from "../../../../src/backends/redis/client.js";
import { replyError } from "../../../../src/backends/redis/faults.js";
import { askForMajority } from "../../../../src/backends/redis/sentinel-majority.js";

const DENIED = replyError("NOPERM this user has no permissions to run this command");

function peer(pingMs: number, { helloMs = 0, downAfterMs = 30_000, flags = "sentinel" } = {}): string[] {
  const times = {
    "last-ok-ping-reply": pingMs,
    "last-hello-message": helloMs,
    "down-after-milliseconds": downAfterMs,
  };
  return Object.entries({ ip: "10.0.0.1", port: 26_379, flags, ...times })
    .flat()
    .map(String);
}

async function confirmedMs(replies: Readonly<Record<string, unknown>>): Promise<number | "lost"> {
  async function call(_: string, subcommand: string): Promise<unknown> {
    if (replies[subcommand] instanceof Error) throw replies[subcommand];
    return replies[subcommand];
  }
  const majority = await askForMajority({ call } as unknown as RedisLike, "main");
  return majority.kind === "lost" ? "lost" : majority.confirmsForMs;
}

describe("a Sentinel confirms its primary", () => {
  test.for<[string, string[][], number | "lost"]>([
    ["for five seconds from when it heard from a majority", [peer(60_000), peer(700)], 4_300],
    ["by the second of four peers", [peer(900), peer(100), peer(60_000), peer(400)], 4_600],
    ["until two seconds after a failover could begin", [peer(700, { downAfterMs: 1_000 })], 2_300],
    ["for three seconds if it has no peers", [], 3_000],
    ["while its majority has missed no ping", [peer(2_000), peer(2_001)], 3_000],
    ["not after that", [peer(2_001), peer(2_001)], "lost"],
    ["not with half of the group", [peer(100), peer(9_000), peer(9_000)], "lost"],
    ["not before a hello has followed a split", [peer(10, { helloMs: 60_000 })], "lost"],
    [
      "not by a peer that it hasn't reached since it started",
      [peer(10, { flags: "sentinel,disconnected" })],
      "lost",
    ],
  ])("%s", async ([, peers, expected]) => {
    expect(await confirmedMs({ SENTINELS: peers })).toBe(expected);
  });

  test("not if it won't list its peers, whatever CKQUORUM says", async () => {
    await expect(confirmedMs({ SENTINELS: DENIED, CKQUORUM: "OK 3 usable Sentinels" })).rejects.toBe(DENIED);
  });
});
