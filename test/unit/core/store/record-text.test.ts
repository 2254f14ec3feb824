import { expect, test } from "vitest";
import { formatRecord, parseRecord } from "../../../../src/core/store/record-text.js";

const RECORD = { lock: { owner: "a", fence: 7n, expiresAt: 1_000 }, counter: 7n, retainUntil: 2_000 };
const WHERE = { backend: "db", key: "job" };
const FIELDS = JSON.parse(formatRecord("job", RECORD)) as object;

test.each(Object.keys(FIELDS))("a record with a damaged %s is an error, and not a free key", (field) => {
  expect(parseRecord(JSON.stringify(FIELDS), WHERE)).toEqual(RECORD);
  expect(() => parseRecord(JSON.stringify({ ...FIELDS, [field]: null }), WHERE)).toThrow(
    expect.objectContaining({ code: "BACKEND_WRONG_TYPE" }) as Error,
  );
});
