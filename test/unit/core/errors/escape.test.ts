import fc from "fast-check";
import { expect, test } from "vitest";
import { escapeUnseen } from "../../../../src/core/errors/escape.js";
import { describeError, describeStack, formatValue } from "../../../../src/core/errors/format.js";
import { shellWord } from "../../../../src/core/errors/shell-word.js";
import { BackendError, type Logger } from "../../../../src/index.js";
import { startedStage } from "../locker/stage.js";

const ODD = "a\u001b[2J\u007f\u009b\u202e\u2066\u2028\u{e0041}z";
const ESCAPED = String.raw`a\u001b[2J\u007f\u009b\u202e\u2066\u2028\udb40\udc41z`;

test("escapes control and direction characters, and leaves other text alone", () => {
  expect(escapeUnseen(ODD)).toBe(ESCAPED);
  expect(escapeUnseen("größe 鍵 🔒\nשלום")).toBe("größe 鍵 🔒\nשלום");
});

test("escaped JSON parses to the same value", () => {
  fc.assert(
    fc.property(fc.string({ unit: "binary" }), (text) => {
      const value = { key: `${text}\\${ODD}` };
      expect(JSON.parse(escapeUnseen(JSON.stringify(value, undefined, 2)))).toEqual(value);
    }),
  );
});

test("a value and a callback's error are escaped", () => {
  expect(formatValue(ODD)).toBe(`"${ESCAPED}"`);
  expect(describeError(new Error(ODD))).toBe(ESCAPED);
  expect(describeStack(new Error(ODD))).toContain(ESCAPED);
});

test("a server's text is escaped", () => {
  const { message, detail } = new BackendError("BACKEND_REFUSED", { backend: ODD, detail: ODD });
  expect(message).toContain(`backend ${ESCAPED}: `);
  expect(detail).toBe(ESCAPED);
});

test("messages and log lines escape a key, and an error's field keeps it", async () => {
  const lines: (readonly [fields: object, message: string])[] = [];
  const note = (fields: object, message: string): void => void lines.push([fields, message]);
  const logger: Logger = { debug: note, info: note, warn: note, error: note };
  const { stage, locker } = await startedStage({ logger });
  const lease = await stage.wait(locker.acquire(ODD));

  const held = await stage.error(stage.client().locker.acquire(ODD, { waitMs: 0 }));
  expect(held).toMatchObject({ key: ODD, message: expect.stringContaining(shellWord(ODD)) as string });

  await stage.wait(locker.admin.forceRelease(ODD));
  expect((await stage.error(lease.extend())).message).toContain(shellWord(ODD));
  expect(lines).toContainEqual([
    expect.objectContaining({ key: ESCAPED }),
    `lease lost on ${shellWord(ODD)}: revoked`,
  ]);
});
