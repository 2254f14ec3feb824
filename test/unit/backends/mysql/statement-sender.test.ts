import { expect, test } from "vitest";
import {
  createStatementSender,
  PREPARE_AFTER_USES,
} from "../../../../src/backends/mysql/statement-sender.js";

const STATEMENT = { sql: "UPDATE", values: [], mayPrepare: true };
const refusal = (errno: number): Error => Object.assign(new Error(), { errno, sqlState: "HY000" });

// The text may only follow if the prepared statement has certainly not been executed.
test.for([
  ["prepare", "a refusal", "prepare query query", refusal(1461)],
  ["prepare", "a lost connection", "prepare failure execute", new Error()],
  ["execute", "an unknown statement", "prepare execute query query", refusal(1243)],
  ["execute", "a shutdown", "prepare execute failure execute failure", refusal(1053)],
] as const)("if %s meets %s, two statements lead to: %s", async ([failing, , expected, error]) => {
  const events: string[] = [];
  const [query, prepare, execute] = ["query", "prepare", "execute"].map(
    (method) => (_: object, done: (error: unknown) => void) => {
      events.push(method);
      done(method === failing ? error : null);
    },
  );
  const send = createStatementSender({ query, prepare, execute } as never);

  for (let i = 0; i < PREPARE_AFTER_USES + 2; i++) await send(STATEMENT).catch(() => events.push("failure"));

  expect(events.slice(PREPARE_AFTER_USES).join(" ")).toBe(expected);
});
