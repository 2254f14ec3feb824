/** A Redis whose clock was wrong when its incarnation started. */
import { describe, expect } from "vitest";
import { redis } from "../../../../src/backends/redis.js";
import { startWithClock, whyNoFakedClock } from "../../../support/servers/faked-clock.js";
import { acquire, DEPLOYMENT, eventually, test } from "../../../support/kit.js";

const TWO_HOURS_MS = 7_200_000;
const why = await whyNoFakedClock();
if (why !== undefined) console.log(why);

describe.skipIf(why !== undefined)("a Redis that starts with its clock two hours ahead", () => {
  test.concurrent.for([true, false])(
    "is quarantined for one quarantine, not for two hours, after the clock is corrected (durable: %s)",
    async (durable, { after, client, session }) => {
      const server = await startWithClock(TWO_HOURS_MS);
      after(() => server.stop());
      const opened = session(redis(client(server), { durable }));
      await opened.quarantine();
      const before = await acquire(opened, "k");
      expect(before).toMatchObject({ kind: "quarantined" });
      await server.setClock(0);
      await eventually("the clock is set", async () => {
        const [seconds = "0"] = (await server.cli("TIME")) as string[];
        return Number(seconds) * 1_000 < Date.now() + TWO_HOURS_MS / 2;
      });
      const reply = await acquire(opened, "k");
      expect(reply).toMatchObject({
        kind: "quarantined",
        identity: { incarnation: before.identity.incarnation },
      });
      expect("remainingMs" in reply && reply.remainingMs).toBeLessThanOrEqual(DEPLOYMENT.quarantineMs + 1);
      await eventually("it votes", async () => {
        return (await acquire(opened, "k")).kind === "granted";
      });
    },
  );
});
