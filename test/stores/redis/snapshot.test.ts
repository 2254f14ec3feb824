/** A server that restarts from a snapshot has the right owner for a lock, but may have an old expiry. */
import { expect } from "vitest";
import { redis } from "../../../src/backends/redis.js";
import { ALICE, DEPLOYMENT, eventually, grant, test } from "../../tools/kit.ts";
import { describeWithServer } from "../../tools/servers/needs.ts";
import { SNAPSHOTS } from "./change-servers.cases.ts";

const { maxValidityMs, clockSkewMs } = DEPLOYMENT;

await describeWithServer("redis-7", "a restart from a snapshot", () => {
  test("ends its quarantine early, but keeps a lock for as long as a lost extension had promised", async ({
    servers,
    client,
    session,
    locker,
  }) => {
    const three = await servers(3, { args: SNAPSHOTS });
    const [first = expect.fail("no server"), second = expect.fail("no server")] = three;
    const backends = three.map((each) => redis(client(each)));
    // This holder's heartbeat ends the quarantine.
    await locker({ backends, maxValidityMs, clockSkewMs }).acquire("other", { ttlMs: maxValidityMs });

    const [restarted, witness] = [session(redis(client(first))), session(redis(client(second)))];
    const token = await grant(restarted, "job", { ttlMs: maxValidityMs / 2 });
    await grant(witness, "job", { ttlMs: maxValidityMs / 2 });
    await first.cli("SAVE");
    for (const each of [restarted, witness]) {
      await each.extend({ key: "job", owner: ALICE, ttlMs: maxValidityMs, token, mayHeal: false });
    }
    await first.restart("kept");

    await eventually("a quarantine", async () => (await restarted.status()).kind === "quarantined");
    await eventually("its end", async () => (await restarted.status()).kind !== "quarantined");
    const { lock } = await restarted.inspect("job");
    const { lock: extended } = await witness.inspect("job");
    expect(extended?.remainingMs, "it has ended early").toBeGreaterThan(maxValidityMs / 4);
    expect(lock?.remainingMs).toBeGreaterThanOrEqual(extended?.remainingMs ?? Infinity);
  });
});
