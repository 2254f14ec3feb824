/** How many round trips a lock, its release and a read take. */
import { expect, onTestFinished, vi } from "vitest";
import { createLocker } from "../../../../src/core/api/create-locker.js";
import type { Backend, BackendSession } from "../../../../src/core/store/backend.js";
import { ALICE, grant, putInService } from "../../../support/kit.js";
import type { TcpProxy } from "../../../support/servers/tcp-proxy.js";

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

/** Fails unless `isLocked` and `getHolder` take one round trip through `proxy`, on free and held keys. */
export async function expectReadRoundTrips(backend: Backend, proxy: TcpProxy): Promise<void> {
  await using locker = createLocker({ backends: [backend] });
  locker.on("warning", () => undefined);
  await locker.admin.bootstrap();
  await (await locker.acquire("held", { ttlMs: 30_000, keepAlive: false })).detach();
  expect(await locker.isLocked("held")).toBe(true);

  proxy.delayMs = DELAY_MS;
  const reads = {
    free: () => expect(locker.isLocked("free")).resolves.toBe(false),
    held: () => expect(locker.isLocked("held")).resolves.toBe(true),
    noHolder: () => expect(locker.getHolder("free")).resolves.toBeUndefined(),
    holder: () => expect(locker.getHolder("held")).resolves.toBeDefined(),
  };
  const counts: Record<string, number> = {};
  for (const [name, read] of Object.entries(reads)) counts[name] = await proxy.roundTripsOf(read);
  // A transaction on etcd can't read how long the lock's lease has left.
  expect(counts).toEqual({ free: 1, held: 1, noHolder: 1, holder: backend.kind === "etcd" ? 2 : 1 });
}
