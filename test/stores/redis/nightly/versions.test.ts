/** What depends on a server's replies, on the other versions of Redis and on Valkey. */
import { describe } from "vitest";
import { describeBatches } from "../batch.cases.js";
import { itSavesStamps } from "../change-servers.cases.js";
import { describeDataLoss } from "../data-loss.cases.js";
import { describeDurability } from "../durability.cases.js";
import { describeMinimalAcl, describeRefusals } from "../faults.cases.js";
import { describeScripts, describeWaitQueue } from "../scripts.cases.js";

for (const name of ["redis-6", "redis-8", "valkey-8"] as const) {
  await describeBatches(name);
  await describeDataLoss(name);
  await describeRefusals(name);
  await describeMinimalAcl(name);
  await describeScripts(name);
  await describeWaitQueue(name);
}

await describeDurability("valkey-8");

describe("changeServers() on servers with snapshots", () => itSavesStamps(["redis-8", "valkey-8"]));
