import type { CheckerName, History, Violation } from "../history.js";
import { checkCalls } from "./calls.js";
import { checkDuration } from "./duration.js";
import { checkExclusion } from "./exclusion.js";
import { checkLeaks } from "./leaks.js";
import { checkQueue } from "./queue.js";
import { checkLiveness } from "./liveness.js";
import { checkLossSignal } from "./loss-signal.js";
import { checkRefusals } from "./refusals.js";
import { checkResurrection } from "./resurrection.js";
import { checkSharing } from "./sharing.js";
import { checkStaleWrites } from "./stale-writes.js";
import { checkStandstill } from "./standstill.js";
import { checkTokens } from "./tokens.js";
import { checkTurns } from "./turns.js";
import { checkWaking } from "./waking.js";

/** Every checker by name. */
export const CHECKERS: Readonly<Record<CheckerName, (history: History) => readonly Violation[]>> = {
  exclusion: checkExclusion,
  tokens: checkTokens,
  "stale writes": checkStaleWrites,
  resurrection: checkResurrection,
  "loss signal": checkLossSignal,
  duration: checkDuration,
  liveness: checkLiveness,
  refusals: checkRefusals,
  leaks: checkLeaks,
  queue: checkQueue,
  waking: checkWaking,
  turns: checkTurns,
  standstill: checkStandstill,
  calls: checkCalls,
  sharing: checkSharing,
};
