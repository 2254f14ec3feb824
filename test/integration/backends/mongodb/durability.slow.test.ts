/** What `check` says about a replica set's journal. */
import { expect } from "vitest";
import { adminCommand } from "../../../support/servers/mongodb-replica-set.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { backendOn, test } from "./kit.js";

await describeWithServer("mongodb-8", "check", () => {
  test("warns if a majority need not journal a write", async ({ replicaSet, client, session }) => {
    const primary = await (await replicaSet("mongodb-8", [{}])).primary();
    const opened = session(backendOn(client(primary), { database: "locks" }));
    const durability = async (): Promise<unknown> =>
      (await opened.checkHealth()).findings.filter(({ topic }) => topic === "durability");
    expect(await durability()).toEqual([]);

    const { config } = (await adminCommand(primary, { replSetGetConfig: 1 })) as {
      config: { version: number };
    };
    const changed = { ...config, version: config.version + 1, writeConcernMajorityJournalDefault: false };
    await adminCommand(primary, { replSetReconfig: changed });

    expect(await durability()).toMatchObject([
      { level: "warning", text: expect.stringContaining("writeConcernMajorityJournalDefault") as unknown },
    ]);
  });
});
