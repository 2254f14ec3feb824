/** A session shares requests and remembers their results. It must never keep a failure. */
import { expect, test } from "vitest";
import { memory } from "../../../../src/backends/memory.js";
import { BackendError } from "../../../../src/core/errors/errors.js";
import type { BackendSession } from "../../../../src/core/store/backend.js";
import { openSession } from "../../../../src/core/session/session.js";
import { DEPLOYMENT } from "../../testing/conformance/virtual-context.js";
import { localBatches } from "../../../simulation/batches.js";
import { ALICE, grant, putInService } from "../../../support/kit.js";

/** Every kind of request, alone and in a batch. `round` makes the names new. */
async function useEverything(session: BackendSession, round: number): Promise<void> {
  await putInService(session, DEPLOYMENT);
  for (const count of [1, 3]) {
    const uses = Array.from({ length: count }, async (_, i) => {
      const key = `${round}-${count}-${i}`;
      const token = await grant(session, key);
      await session.extend({ key, owner: ALICE, ttlMs: 15_000, token, mayHeal: false });
      await session.release(key, ALICE);
    });
    await Promise.allSettled(uses);
    await Promise.all(uses);
  }
  await session.quarantine();
}

test.for(["before", "after"])("works again after any one request has failed %s its effect", async (when) => {
  for (let failing = 1, requests = Infinity; failing <= requests; failing++) {
    const backend = memory();
    const plain = backend.open(DEPLOYMENT);
    requests = 0;
    const failingOnce = <T extends object>(part: T): T =>
      new Proxy(part, {
        get(target, name) {
          const member: unknown = Reflect.get(target, name);
          if (typeof member !== "function" || !/^(read|write|swap)/.test(String(name))) return member;
          return async (...args: unknown[]) => {
            if (++requests !== failing) return member(...args);
            if (when === "after") await member(...args);
            throw new BackendError("BACKEND_TIMEOUT", { backend: "a", detail: `request ${failing}` });
          };
        },
      });
    const store = failingOnce({ ...plain, fast: undefined, ...localBatches(plain, "counted") });
    const session = openSession({ ...backend, open: () => store }, DEPLOYMENT);

    await useEverything(session, 1).catch(() => undefined);
    if (requests < failing) break;
    await expect(useEverything(session, 2), `after request ${failing}`).resolves.toBeUndefined();
    await session.close();
  }
});
