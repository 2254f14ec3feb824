import { expect, test } from "vitest";
import { unanswered } from "../../../../src/backends/shared/http.js";

const failure = (code: string): Error => Object.assign(new Error(`socket ${code}`), { code });
const wrapped = (cause: unknown): Error => new TypeError("fetch failed", { cause });

test.each([
  ["a refusal", wrapped(failure("ECONNREFUSED")), "BACKEND_NOT_CONNECTED"],
  [
    "a refusal at each address",
    wrapped(new AggregateError([failure("ECONNREFUSED")])),
    "BACKEND_NOT_CONNECTED",
  ],
  ["a reset", wrapped(failure("ECONNRESET")), "BACKEND_DISCONNECTED"],
  ["an error without a code", new AggregateError([]), "BACKEND_DISCONNECTED"],
  ["a thrown string", "gone", "BACKEND_DISCONNECTED"],
])("a request only counts as unsent if that is certain: %s", (_, error, code) => {
  expect(unanswered("db", error).code).toBe(code);
});
