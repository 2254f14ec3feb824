/** How a user's error appears in a warning or a log. */
import { describe, expect, test } from "vitest";
import { describeError, describeStack } from "../../../../src/core/errors/errors.js";

test.each([
  "Command failed: pg_dump --table orders",
  "Duplicate entry '7' for key 'PRIMARY'",
  'insert into "orders" values (7) - deadlock detected',
])("%j is left alone", (message) => {
  expect(describeError(new Error(message))).toBe(message);
  expect(describeStack(new Error(message))).toContain(message);
});

test.each([
  "cannot reach postgres://app:hunter2@db/app",
  "invalid connection string: host=db password=hunter2",
  "401 for Authorization: Bearer hunter2",
])("the password in %j is hidden, also in a cause", (message) => {
  const error = new Error("billing failed", { cause: new Error(message) });
  expect(`${describeError(error)} ${describeStack(error)}`).not.toContain("hunter2");
});

describe("an AggregateError", () => {
  const errorsOf = (...messages: string[]): Error[] => messages.map((message) => new Error(message));

  test("shows its first causes, each of them once", () => {
    const error = new AggregateError(errorsOf("503", "503", "card declined", "a", "b"), "5 charges failed");
    expect(describeError(error)).toBe("5 charges failed: 503; card declined; and 2 more");
    expect(describeStack(error)).toMatch(
      /^AggregateError: 5 charges failed: 503; card declined; and 2 more\n +at /,
    );
  });

  test("shows them as the cause of another error, with their own causes", () => {
    const refused = new AggregateError(errorsOf("ECONNREFUSED ::1", "ECONNREFUSED 127.0.0.1"));
    const error = new AggregateError([new Error("fetch failed", { cause: refused })], "billing failed");
    expect(describeError(error)).toBe(
      "billing failed: fetch failed: ECONNREFUSED ::1; ECONNREFUSED 127.0.0.1",
    );
  });

  test("hides their secrets, and may contain itself", () => {
    const error = new AggregateError(errorsOf("cannot reach postgres://app:hunter2@db/app"), "failed");
    error.errors.push(error);
    expect(describeError(error)).toContain("cannot reach");
    expect(describeError(error)).not.toContain("hunter2");
  });
});
