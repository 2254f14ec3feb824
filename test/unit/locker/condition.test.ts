import { expect, it } from "vitest";
import { startedStage } from "./stage.js";

it("an error names mixed causes first, and the healthy backend last", async () => {
  const { stage, locker, links } = await startedStage();
  links[1]?.kill();
  links[2]?.hang();

  const { message } = await stage.error(locker.acquire("k", { waitMs: 3_000 }));
  expect(message).toMatch(
    /^no quorum for lock "k" \(.*\): b2: connection refused; b3: timed out.*; b1 granted;/,
  );
});

it("an outage causes one warning, however many jobs are scheduled", async () => {
  const { stage, locker, links } = await startedStage();
  const warnings: string[] = [];
  locker.on("warning", ({ message }) => warnings.push(message));
  for (const link of links) link.kill();

  const jobs = ["a", "b", "c"].map((name) => locker.schedule(name, { cron: "0 0 29 2 *" }, () => undefined));
  await Promise.all(jobs);
  await stage.time.advance(60_000);
  expect(warnings).toEqual([
    expect.stringMatching(/^scheduled jobs are on hold: no quorum: b1.*: connection refused/),
  ]);
});
