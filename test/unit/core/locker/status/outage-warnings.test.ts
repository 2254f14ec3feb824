import { expect, test } from "vitest";
import { startedStage } from "../stage.js";

async function setUp() {
  const client = await startedStage();
  const { stage, locker, events } = client;
  const lock = () => stage.lasting(locker.withLock("key", { waitMs: 0 }, () => stage.time.sleep(10)));
  const warnings = () => events("warning").map(({ code, backend }) => backend ?? code);
  return { ...client, lock, warnings };
}

test("flapping causes one warning for each backend and one for the quorum, and so does a later outage", async () => {
  const { stage, links, lock, warnings } = await setUp();
  const flap = async (): Promise<void> => {
    for (const link of links.slice(0, 2)) link.kill();
    await lock();
    for (const link of links) link.revive();
    await lock();
    await stage.time.advance(299_000);
  };
  for (let i = 0; i < 5; i++) await flap();
  expect(warnings()).toEqual(["b1", "b2", "QUORUM_LOST"]);

  await stage.time.advance(1_000);
  await flap();
  expect(warnings().slice(3)).toEqual(["b1", "b2", "QUORUM_LOST"]);
});

test("a rolling restart never warns of the quorum, even if the fault overtakes the recovery", async () => {
  const { links, lock, warnings } = await setUp();
  for (const link of links) {
    link.setDelay({ toMs: [2, 2], backMs: [2, 2] });
    link.kill();
    await lock();
    link.revive();
  }
  expect(warnings()).toEqual(["b1", "b2", "b3"]);
});

test("a holder is told why each backend has stopped voting", async () => {
  const { stage, locker, links, events } = await setUp();
  await stage.wait(locker.acquire("key", { keepAlive: true }));
  links[0]?.kill();
  stage.memoryBackends[1]?.restart("lost");
  await stage.time.advance(1_000);
  expect(events("warning").map(({ message }) => message)).toEqual([
    expect.stringMatching(/^b1 is not granting locks: connection refused \(check that/),
    expect.stringMatching(/^b2 is quarantined for 1m\ds/),
    expect.stringMatching(
      /^no quorum, so locking has stopped: b1 failed \(connection refused\); b2 may .*\(quarantined\)\. Check/,
    ),
  ]);
});
