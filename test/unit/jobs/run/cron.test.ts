import { expect, test } from "vitest";
import { parseCron } from "../../../../src/jobs/run/cron.js";

/** A Tuesday. */
const NOW_MS = Date.parse("2027-02-02T10:01:05Z");

test.each([
  ["0/15 * * * *", "2027-02-02T10:15:00"],
  ["5/20,3 * * * *", "2027-02-02T10:03:00"],
  ["0 0/15 * * * ?", "2027-02-02T10:15:00"],
  ["0 0 1/10 * *", "2027-02-11T00:00:00"],
  ["0 0 1 JAN/3 *", "2027-04-01T00:00:00"],
  ["0 0 3 ? * MON-FRI", "2027-02-03T03:00:00"],
  ["0 0 3 ? * FRI#2", "2027-02-12T03:00:00"],
  ["0 0 3 15 * ?", "2027-02-15T03:00:00"],
  ["0 3 ? * 1", "2027-02-08T03:00:00"],
  ["0 0 3 * * 1", "2027-02-08T03:00:00"],
  ["0 4 */2 * +SAT", "2027-02-13T04:00:00"],
  ["0 4 15 * +*/2", "2027-04-15T04:00:00"],
  ["0 4 1-31/2 * SAT", "2027-02-03T04:00:00"],
  ["0 4 */2 * *", "2027-02-03T04:00:00"],
  ["0 4 * */2 SAT", "2027-03-06T04:00:00"],
  ["0 0 4 */2 * ?", "2027-02-03T04:00:00"],
  ["0 4 * * */2", "2027-02-04T04:00:00"],
  ["@daily", "2027-02-03T00:00:00"],
])("%s is next due at %s", async (cron, next) => {
  const times = await parseCron({ cron, timeZone: "UTC" });
  expect(new Date(times.next(NOW_MS)).toISOString()).toBe(`${next}.000Z`);
});

test.each([
  ["0 3 * * ? *", "EventBridge"],
  ["0 18 ? * MON-FRI *", "EventBridge"],
  ["0/15 * * * ? 2027", "EventBridge"],
  ["cron(0 3 * * ? *)", "EventBridge"],
  ["rate(5 minutes)", "EventBridge"],
  ["0 0 3 ? * 2-6", "Quartz"],
  ["0 15 10 ? * 6L", "Quartz"],
  ["0 15 10 ? * 6#3", "Quartz"],
  ["0 0 3 ? * L", "Quartz"],
  ["0 0 3 * * 2 2027", "Quartz"],
  ["0 4 */2 * SAT", "a Linux crontab"],
  ["0 4 */1 * 6", "a Linux crontab"],
  ["0 4 1-7 * */7", "a Linux crontab"],
  ["0 4 */2 * */2", "a Linux crontab"],
  ["0 0 4 */2 * SAT", "a Linux crontab"],
])("%s is rejected, because it means something else in %s", async (cron, dialect) => {
  await expect(parseCron({ cron, timeZone: "UTC" })).rejects.toMatchObject({
    code: "INVALID_OPTION",
    message: expect.stringContaining(dialect),
  });
});

test.each([
  ["00 03 * * *", "Europe/Paris", true],
  ["0 3 * * 1-5", "Europe/Berlin", false],
  ["0 3 * * *", "Africa/Lagos", false],
  ["nonsense", "Europe/Berlin", false],
])('%s in %s is equivalent to "0 3 * * *" in Berlin: %s', async (cron, timeZone, isEquivalent) => {
  const times = await parseCron({ cron: "0 3 * * *", timeZone: "Europe/Berlin" });
  expect(times.isEquivalent({ cron, timeZone }, NOW_MS)).toBe(isEquivalent);
});

test.each(["0 * * * MON-FRI", "0 * * JAN-NOV *"])(
  "%s differs from an hourly schedule, even if their next ten times match",
  async (cron) => {
    const tuesdayMs = Date.UTC(2026, 2, 3);
    const hourly = await parseCron({ cron: "0 * * * *", timeZone: "UTC" });
    expect(hourly.isEquivalent({ cron, timeZone: "UTC" }, tuesdayMs)).toBe(false);
  },
);

test.each([`${"0,".repeat(200)}0 * * * *`, "0 3 * * MÖN", '0 3 * * "1"'])(
  "rejects an expression that a job's record has no room for: %#",
  async (cron) => {
    await expect(parseCron({ cron, timeZone: "UTC" })).rejects.toThrow(/ASCII characters/);
  },
);

test("a schedule that has ended has no time after its next one, either", async () => {
  const times = await parseCron({ cron: "0 0 3 1 6 * 2026", timeZone: "UTC" });
  expect(times.next(times.next(NOW_MS))).toBe(Infinity);
});
