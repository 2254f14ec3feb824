/** What depends on a server's replies, on the other versions of Redis and on Valkey. */
import { describe } from "vitest";
import { describeBatches } from "../batch.cases.ts";
import { itSavesMemberships } from "../change-servers.cases.ts";
import { describeDataLoss } from "../data-loss.cases.ts";
import { describeDurability } from "../durability.cases.ts";
import { describeMinimalAcl, describeRefusals } from "../faults.cases.ts";
import { describeScripts, describeWaitQueue } from "../scripts.cases.ts";

for (const name of ["redis-6", "redis-8", "valkey-8"] as const) {
  await describeBatches(name);
  await describeDataLoss(name);
  await describeRefusals(name);
  await describeMinimalAcl(name);
  await describeScripts(name);
  await describeWaitQueue(name);
}

await describeDurability("valkey-8");

describe("changeServers() on servers with snapshots", () => itSavesMemberships(["redis-8", "valkey-8"]));
