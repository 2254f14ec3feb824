/**
 * Conformance: an extension never shortens a lock, however late its requests and replies are.
 *
 * A store that counts from "now" must not mix two different nows. Suppose a lock has 4 s left, and an
 * extension asks for 3 s. If the store starts those 3 s, and looks up the old expiry 1.5 s later, the new
 * expiry seems to be the later one.
 */
import { BackendError } from "../../core/errors/errors.js";
import type { Backend, BackendSession } from "../../core/store/backend.js";
import { openSession } from "../../core/session/session.js";
import type { ConformanceCase, ConformanceContext } from "./case.js";
import { check } from "./check.js";
import { ALICE, casesOnStage, stageWith } from "./stage.js";

/** These times differ by more than a second, because some stores count in whole seconds. */
const FIRST_TTL_MS = 5_000;
const EXTEND_AFTER_MS = 800;
export const DELAY_MS = 1_500;
/** One ends before the lock's current expiry, and one after it. */
export const EXTENSION_TTLS_MS: readonly number[] = [3_000, 5_000];
/** When the lock is looked up, counted back from the end of the lease. */
const CHECK_BEFORE_END_MS = [400, 50];

export const delayedExtensionCases: readonly ConformanceCase[] = casesOnStage(["store"], {
  async "a lock lasts as long as its lease, whether the read or the write of its extension is delayed"(
    _,
    context,
  ) {
    const trials = (["read", "write"] as const).flatMap((method) =>
      EXTENSION_TTLS_MS.map(async (ttlMs) => {
        const { session, delay } = sessionWithDelay(context, method);
        await checkDelayedExtension(context, { session, ttlMs, delay }).finally(() => session.close());
      }),
    );
    await Promise.all(trials);
  },
});

interface DelayedExtension {
  readonly session: BackendSession;
  readonly ttlMs: number;
  /** Called just before the extension. Arranges for one of its steps to take {@link DELAY_MS} longer. */
  readonly delay: () => void;
}

/** Takes a lock and extends it. Fails if the lock is gone while its lease would still be valid. */
export async function checkDelayedExtension(
  context: ConformanceContext,
  { session, ttlMs, delay }: DelayedExtension,
): Promise<void> {
  const stage = stageWith(context, session);
  const waitUntil = (atMs: number): Promise<void> => context.waitMs(Math.max(0, atMs - context.nowMs()));

  const askedAt = context.nowMs();
  const token = await stage.grant(ALICE, { ttlMs: FIRST_TTL_MS });
  await waitUntil(askedAt + EXTEND_AFTER_MS);

  delay();
  const sentAt = context.nowMs();
  // The delay may cause a timeout. The lease then keeps its earlier expiry, so the lock must too.
  const reply = await stage.extend(ALICE, { token, ttlMs }).catch((error: unknown) => {
    if (!(error instanceof BackendError)) throw error;
  });
  const promisedUntil = Math.max(askedAt + FIRST_TTL_MS, reply === "extended" ? sentAt + ttlMs : -Infinity);
  const endsAt = promisedUntil - context.capabilities.earlyByMs;

  for (const beforeMs of CHECK_BEFORE_END_MS) {
    await waitUntil(endsAt - beforeMs);
    const { lock } = await stage.inspect();
    const leftMs = Math.floor(endsAt - context.nowMs());
    check(
      lock !== undefined || leftMs <= 0,
      `after an extension by ${ttlMs} ms, the lock was gone ${leftMs} ms early`,
    );
  }
}

/** A session that only uses `read` and `write`. After `delay()`, the next call of `method` starts late. */
function sessionWithDelay(
  context: ConformanceContext,
  method: "read" | "write",
): Omit<DelayedExtension, "ttlMs"> {
  const backend = context.backend as Backend;
  const store = backend.open(context.deployment);
  let isDue = false;

  const delayed = new Proxy(store, {
    get(_, name) {
      const member: unknown = name === "fast" || name === "batches" ? undefined : Reflect.get(store, name);
      if (typeof member !== "function") return member;

      return (...args: unknown[]): unknown => {
        const call = (): unknown => Reflect.apply(member, store, args);
        if (name !== method || !isDue) return call();
        isDue = false;
        return context.waitMs(DELAY_MS).then(call);
      };
    },
  });
  const session = openSession({ ...backend, open: () => delayed }, context.deployment);
  return { session, delay: () => void (isDue = true) };
}
