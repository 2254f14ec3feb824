/**
 * Stops every fast-check property before its test times out. A failure that is still being shrunk is then
 * reported with the smallest counterexample so far, instead of as a timeout without any. A run that stops
 * without a failure fails too.
 */
import * as fc from "fast-check";
import { beforeEach } from "vitest";

/** The rest of a test's time is for its setup and its report. */
const SHARE_OF_TIMEOUT = 0.9;

beforeEach(({ task }) => {
  // A timeout of 0 means none, as in a debugger.
  if (task.timeout === 0) return;

  // These options are deprecated in favor of a plugin, but a global plugin can't be replaced for each test.
  fc.configureGlobal({
    ...fc.readConfigureGlobal(),
    interruptAfterTimeLimit: task.timeout * SHARE_OF_TIMEOUT,
    markInterruptAsFailure: true,
  });
});
