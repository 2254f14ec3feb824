/** Wrong addresses and passwords. */
import { once } from "node:events";
import { createServer, type AddressInfo } from "node:net";
import { inspect } from "node:util";
import { expect, type TestAPI } from "vitest";
import { memory } from "../../../../src/backends/memory.js";
import { BackendError } from "../../../../src/core/errors/errors.js";
import { acquire, eventualFault, eventually, expectFault, IN_TIME_MS, timed } from "../../../support/kit.js";
import { startTcpProxy } from "../../../support/servers/tcp-proxy.js";
import { expectWakeUp, freshKey, PLACE, ready, type Kit } from "./kit.js";
import { withPasswordFile } from "./password-file.js";
import { PASSWORDS, type Store } from "./store.js";

export function itReportsWrongSettings(test: TestAPI<Kit>, store: Store): void {
  test("with an unknown host name gets an error that says so", async ({ running, open, after }) => {
    const lost = open(
      store.connect({ host: "no-such-host.invalid", port: 8500, dir: running.dir, place: PLACE }, after),
    );
    const words = /ENOTFOUND|EAI_AGAIN|Name resolution failed/;
    const fault = await expectFault(acquire(lost, "k"), "BACKEND_NOT_CONNECTED", words);
    expect(fault.effect).toBe("none");
  });

  test.for([
    ["that says goodbye", "HTTP/1.1 400 Bad Request\r\n\r\n", "end"],
    ["that goes on talking", "x".repeat(5_000), "write"],
  ] as const)(
    "of another kind of server %s gets an error in time",
    async ([, words, how], { connect, after }) => {
      const other = createServer((socket) => {
        socket.on("error", () => undefined).resume();
        socket[how](words);
      });
      await once(other.listen(0, "127.0.0.1"), "listening");
      after(() => other.close());
      const { ms, error } = await timed(acquire(connect((other.address() as AddressInfo).port), "k"));
      expect(error).toBeInstanceOf(BackendError);
      expect(ms).toBeLessThan(IN_TIME_MS);
    },
  );

  test("that reaches one server by two addresses is refused", async ({ running, after, locker }) => {
    const proxy = await startTcpProxy({ targetPort: running.port });
    after(() => proxy.close());
    const twice = [running.port, proxy.port].map((port, i) => {
      const place = `${PLACE}${i}`;
      return store.connect({ host: "127.0.0.1", port, dir: running.dir, place }, after);
    });
    // With a quorum of two, one address and the third backend could rightly grant the lock before the other
    // replies.
    const acquiring = locker({ backends: [...twice, memory()], quorum: 3 }).acquire("k");
    await expect(acquiring).rejects.toMatchObject({ code: "SAME_BACKEND" });
  });

  test.skipIf(store.login === undefined)(
    "with a wrong password is rejected without revealing it, and uses a new password for new connections",
    async ({ open, running, after }) => {
      const login = await store.login?.(running, after);
      if (login === undefined) throw new Error("no login");
      const [first = "", second = ""] = PASSWORDS;
      const file = await withPasswordFile(login.url, after);
      const sessions = [...login.backends, file.backend].map(open);
      for (const each of sessions) await eventually("the login", () => each.status());
      for (const each of sessions) {
        const fault = await eventualFault(async () => {
          // Again each time, for a connection that was being opened.
          await login.accept(second);
          await acquire(each, freshKey());
        }, "BACKEND_AUTH");
        expect(fault.effect).toBe("none");
        expect(inspect(fault, { depth: 20, showHidden: true })).not.toContain(first);
      }
      login.use(second);
      await file.write(second);
      for (const each of sessions) {
        await eventually("the new login", () => each.status());
        await ready(each);
        await expectWakeUp(each);
      }
    },
  );
}
