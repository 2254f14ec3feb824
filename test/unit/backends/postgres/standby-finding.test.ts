import { expect, test } from "vitest";
import { standbyFinding } from "../../../../src/backends/postgres/standby-finding.js";

test.for<[setting: string, connected: string[], finding: RegExp]>([
  ["", ["a"], /^warning: .*no standby is synchronous/],
  ["a", ["A", "reports"], /^good: a failover to a is lossless/],
  ["*", ["a"], /^good/],
  ['FIRST 2 ("pg-1", "a, ""b""")', ["pg-1", 'a, "b"'], /^good/],
  ["2(a,b)", ["a", "b"], /^good/],
  ["any 2 (a, b, c)", ["a", "b"], /^warning: .*only 2 of 3/],
  ["a, b", ["a"], /^warning: .*only 1 of 2/],
  ["*", ["a", "b"], /^warning: .*only 1 of 2/],
  ["walreceiver", ["walreceiver", "walreceiver"], /^warning: .*only 1 of 2/],
  ["a", ["b"], /^warning: commits hang.*0 of 1/],
])("synchronous_standby_names = '%s', with the standbys %j", ([setting, connected, finding]) => {
  const { level, text } = standbyFinding([setting, JSON.stringify(connected)]);
  expect(`${level}: ${text}`).toMatch(finding);
});
