/** A running locker warns about each wrong clock once. */
import { expect, test } from "vitest";
import { createStage, startedStage, type Client, type Stage } from "../stage.js";

const HOUR = 3_600_000;
const ADVICE = "; synchronize it with NTP (chrony, ntpd)";

async function warningsOf(stage: Stage, host: Client): Promise<readonly string[]> {
  for (let i = 0; i < 3; i++) {
    await stage.wait(host.locker.isLocked("nightly"));
    await stage.time.advance(HOUR);
  }
  return host.events("warning").map(({ message }) => message);
}

test.each<[string, readonly number[], readonly string[]]>([
  ["all are right", [0, 500, -500], []],
  ["one server is wrong", [0, 2 * HOUR, 0], ["the clock of b2 is 2h ahead of this host and most backends"]],
  ["most servers disagree", [2 * HOUR, 0, HOUR], ["the clock of this host is 1h behind most backends"]],
  ["the only server disagrees", [-HOUR], ["the clock of this host is 1h ahead of b1"]],
])("%s", async (_what, aheadMs, texts) => {
  const stage = createStage({ n: aheadMs.length });
  stage.aheadMs.splice(0, aheadMs.length, ...aheadMs);
  const host = stage.client();
  const found = (await warningsOf(stage, host)).filter((text) => text.startsWith("the clock"));
  expect(found).toEqual(texts.map((text) => text + ADVICE));
});

test("a clock that is set while the locker runs", async () => {
  const { stage, ...host } = await startedStage();
  expect(await warningsOf(stage, host)).toEqual([]);
  stage.aheadMs[2] = -2 * HOUR;
  expect(await warningsOf(stage, host)).toEqual([
    `the clock of b3 is 2h behind this host and most backends${ADVICE}`,
  ]);
});

test("a server that only reads the time of day at its start needs a restart", async () => {
  const stage = createStage();
  stage.aheadMs[2] = -HOUR;
  for (const { capabilities } of stage.memoryBackends)
    Object.assign(capabilities, { readsClockAtStart: true });
  expect(await warningsOf(stage, stage.client())).toEqual([
    expect.stringMatching(/^the clock of b3 .* so restart it/),
  ]);
});

test("if most servers only read the time of day at their start, this host's clock may be the right one", async () => {
  const stage = createStage();
  stage.aheadMs.fill(-HOUR);
  for (const { capabilities } of stage.memoryBackends)
    Object.assign(capabilities, { readsClockAtStart: true });
  expect((await warningsOf(stage, stage.client())).join()).toMatch(
    /this host .* If it is right, restart b1, b2 and b3/,
  );
});

test("a server that is down isn't blamed together with one whose clock is wrong", async () => {
  const { stage, ...host } = await startedStage({ n: 5 });
  host.links[0]?.kill();
  stage.aheadMs[1] = HOUR;
  const blamed = (await warningsOf(stage, host)).flatMap(
    (text) => /^the clock of (\w+)/.exec(text)?.[1] ?? [],
  );
  expect(blamed).toEqual(["b2"]);
});
