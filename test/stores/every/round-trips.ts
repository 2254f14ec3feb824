/** How many round trips a lock and its release take. */
import { expect, onTestFinished, vi } from "vitest";
import type { BackendSession } from "../../../src/core/store/backend.js";
import { ALICE, grant, putInService } from "../../tools/kit.js";
import type { TcpProxy } from "../../tools/servers/tcp-proxy.js";

/** Keeps a reply from overtaking the requests that the client is still sending side by side. */
const DELAY_MS = 50;

/**
 * Stops the adapters' clock until the test ends. Otherwise, a count would include whatever housekeeping falls
 * due meanwhile, such as MySQL's sweep of old records. Call it before opening the session.
 */
export function stopHousekeeping(): void {
  const stopped = vi.spyOn(performance, "now").mockReturnValue(performance.now());
  onTestFinished(() => stopped.mockRestore());
}

/** Fails unless the session, which is connected through `proxy`, takes exactly these round trips. */
export async function expectRoundTrips(
  session: BackendSession,
  proxy: TcpProxy,
  expected: { readonly acquire: number; readonly release: number },
  keys: "known" | "new",
): Promise<void> {
  let key = "known";
  const acquire = (): Promise<unknown> => grant(session, key);
  const release = async (): Promise<void> => expect(await session.release(key, ALICE)).toBe("released");
  await putInService(session);
  await acquire();
  await release();

  proxy.delayMs = DELAY_MS;
  key = keys;
  expect({ acquire: await proxy.roundTripsOf(acquire), release: await proxy.roundTripsOf(release) }).toEqual(
    expected,
  );
}
