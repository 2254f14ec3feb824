/** A locker's timers and connections outlive the requests that happen to create them. */
import { AsyncLocalStorage } from "node:async_hooks";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { expect } from "vitest";
import { openLocker } from "../../../src/config/index.js";
import { initServers } from "../../tools/init-servers.ts";
import { eventually, test } from "../../tools/kit.ts";
import { start, type Store } from "./store.ts";

export function itKeepsNoRequestAlive(store: Store): void {
  test("an open locker keeps no finished request's async context alive", async ({ after }) => {
    setFlagsFromString("--expose-gc");
    const collect = runInNewContext("gc") as () => void;
    const server = await start(store);
    after(() => server.stop());
    await initServers([server.url]);

    const request = new AsyncLocalStorage<{ readonly name: string }>();
    after(() => request.disable());
    const contexts: WeakRef<{ readonly name: string }>[] = [];
    const inRequest = async <T>(name: string, handle: () => Promise<T>): Promise<T> => {
      const context = { name };
      contexts.push(new WeakRef(context));
      return request.run(context, handle);
    };

    const locker = await inRequest("opens", () =>
      openLocker({ file: false, env: {}, backends: [server.url] }),
    );
    after(() => locker.close());
    locker.on("warning", () => undefined);
    const other = await openLocker({ file: false, env: {}, backends: [server.url] });
    after(() => other.close());
    other.on("warning", () => undefined);

    await inRequest("locks first", () => locker.withLock("first", (lease) => lease.extend()));
    // This keeps the shared timers running.
    await locker.acquire("held", { keepAlive: true });
    const blocker = await other.acquire("busy");
    const codeOf = ({ code }: { readonly code: string }): string => code;
    expect(await inRequest("waits", () => locker.acquire("busy", { waitMs: 300 }).then(String, codeOf))).toBe(
      "LOCK_HELD",
    );
    await blocker.release();
    await inRequest("runs a job", () => locker.runOnce("job", { everyMs: 60_000 }, () => undefined));

    await eventually("every context to be collected", async () => {
      collect();
      const alive = contexts.flatMap((each) => each.deref()?.name ?? []);
      if (alive.length > 0) throw new Error(`still alive: ${alive.join(", ")}`);
      return true;
    });
  });
}
