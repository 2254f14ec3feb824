import type { BackendSession } from "../../../../src/core/store/backend.js";
import { ALICE, grant } from "../../../support/kit.js";

/**
 * The ways in which a key can come back into use between a scan for expired rows and their deletion. Each
 * leaves a counter.
 */
export const USES: Readonly<Record<string, (session: BackendSession, key: string) => Promise<unknown>>> = {
  "a lock": (session, key) => grant(session, key),
  "a released lock": (session, key) => grant(session, key).then(() => session.release(key, ALICE)),
  "a raised token": (session, key) => session.raiseCounter(key, 7n),
};
