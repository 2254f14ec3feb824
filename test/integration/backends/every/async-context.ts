/** A locker's timers and connections outlive the requests that happen to create them. */
import { expect } from "vitest";
import { openLocker } from "../../../../src/config/index.js";
import { initServers } from "../../../support/init-servers.js";
import { test } from "../../../support/kit.js";
import { trackRequests } from "../../../support/track-requests.js";
import { start, type Store } from "./store.js";

export function itKeepsNoRequestAlive(store: Store): void {
  test("an open locker keeps no finished request's async context alive", async ({ after }) => {
    const server = await start(store);
    after(() => server.stop());
    await initServers([server.url]);

    using requests = trackRequests();
    const locker = await requests.run("opens", () =>
      openLocker({ file: false, env: {}, backends: [server.url] }),
    );
    after(() => locker.close());
    locker.on("warning", () => undefined);
    const other = await openLocker({ file: false, env: {}, backends: [server.url] });
    after(() => other.close());
    other.on("warning", () => undefined);

    await requests.run("locks first", () => locker.withLock("first", (lease) => lease.extend()));
    // This keeps the shared timers running.
    await locker.acquire("held", { keepAlive: true });
    const blocker = await other.acquire("busy");
    const codeOf = ({ code }: { readonly code: string }): string => code;
    expect(
      await requests.run("waits", () => locker.acquire("busy", { waitMs: 300 }).then(String, codeOf)),
    ).toBe("LOCK_HELD");
    await blocker.release();

    await requests.collected();
  });
}
