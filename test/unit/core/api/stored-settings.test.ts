/** `openLocker` fails the start of a process whose membership the servers refuse. */
import { describe, expect, test } from "vitest";
import { rejectOtherSettings } from "../../../../src/core/api/stored-settings.js";
import { internalsOf } from "../../../../src/core/locker/internals.js";
import { createStage, type Client, type Stage } from "../locker/stage.js";

async function inUse(n = 3): Promise<Stage> {
  const stage = createStage({ n });
  const { locker } = stage.client();
  await stage.wait(locker.admin.bootstrap());
  await stage.wait(locker.withLock("job", () => undefined));
  await stage.wait(locker.close());
  return stage;
}

describe("the start of a process", () => {
  function start(stage: Stage, { locker, process }: Client): Promise<void> {
    return stage.wait(rejectOtherSettings(internalsOf(locker).context.resolved, process));
  }

  test("fails if distant servers store another maxValidityMs", async () => {
    const stage = await inUse();
    const client = stage.client({ maxValidityMs: 10_000 });
    for (const link of client.links) link.setDelay({ toMs: [200, 200], backMs: [200, 200] });
    const mismatch = { code: "DEPLOYMENT_MISMATCH", message: expect.stringContaining("maxValidityMs 60000") };
    await expect(start(stage, client)).rejects.toMatchObject(mismatch);
    expect(await stage.atRest()).toBe(true);
  });

  test("fails if the only server that replies stores other settings", async () => {
    const stage = await inUse();
    const client = stage.client({ restartGuard: "off" });
    for (const link of client.links.slice(1)) link.kill();
    await expect(start(stage, client)).rejects.toMatchObject({ code: "DEPLOYMENT_MISMATCH" });
  });

  test.for(["kill", "hang"] as const)("succeeds within four seconds if all servers %s", async (fault) => {
    const stage = await inUse();
    const client = stage.client({ maxValidityMs: 10_000 });
    for (const link of client.links) link[fault]();
    const startedMs = stage.time.trueMs();
    await start(stage, client);
    expect(stage.time.trueMs() - startedMs).toBeLessThanOrEqual(4_000);
  });
});
