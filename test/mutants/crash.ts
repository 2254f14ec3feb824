/** How the engine reports code that uses a name, a member or a method that doesn't exist. */
const ENGINE_ERROR =
  /ReferenceError|is not (?:defined|a function|a constructor|iterable)|Cannot (?:read|set) properties of|Cannot destructure/;
const FRAME = /^\s+at /;

/**
 * True if a failure's message shows that the edited code has crashed. Any test fails then, whether or not it
 * checks the rule. A test that itself trips over a missing result has noticed the bug, so that is no crash.
 */
export function isCrash(message: string): boolean {
  const lines = message.split("\n");
  return lines.some((line, index) => {
    const next = lines[index + 1] ?? "";
    const isThrownByTest = FRAME.test(next) && next.includes(".test.ts:");
    return ENGINE_ERROR.test(line) && !isThrownByTest;
  });
}
