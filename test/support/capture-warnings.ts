import { onTestFinished, vi } from "vitest";

/**
 * Keeps the current test's expected process warnings out of the output, and collects their messages.
 * `expected` is matched against the code, followed by the message.
 */
export function captureWarnings(expected: RegExp): readonly string[] {
  const captured: string[] = [];
  const { emitWarning } = process;
  const spy = vi.spyOn(process, "emitWarning").mockImplementation((warning, options) => {
    if (expected.test(`${options?.code} ${String(warning)}`)) captured.push(String(warning));
    else emitWarning(warning, options);
  });
  onTestFinished(() => spy.mockRestore());
  return captured;
}
