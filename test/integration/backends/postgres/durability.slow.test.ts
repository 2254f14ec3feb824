/** What `check` says about the settings that a session can't override. */
import { expect } from "vitest";
import { describeWithServer } from "../../../support/servers/needs.js";
import { test } from "./kit.js";

await describeWithServer("postgres", "check", () => {
  test.for([
    ["fsync", "problem"],
    ["full_page_writes", "warning"],
  ])("reports that %s is off as a %s", async ([setting, level], { postgresServer, ready }) => {
    const session = await ready(await postgresServer(["-c", `${setting}=off`]));

    const { findings } = await session.checkHealth();

    expect(findings.filter(({ topic }) => topic === "durability")).toMatchObject([
      { level, text: expect.stringContaining(`${setting} is off`) as unknown },
    ]);
  });
});
