/** One operation sends several commands, and memcached can lose its data between any two of them. */
import { once } from "node:events";
import { connect, createServer, type AddressInfo } from "node:net";
import { expect } from "vitest";
import { memcached } from "../../../../src/backends/memcached.js";
import { acquire, BOB, grant, putInService } from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { test } from "./kit.js";

const HEADER_BYTES = 24;
const BODY_LENGTH_OFFSET = 8;
/** FlushQ of the binary protocol, which has no reply. */
const FLUSH = Buffer.concat([Buffer.of(0x80, 0x18)], HEADER_BYTES);

await describeWithServer("memcached-1.6.38", "a flush before each command in turn", () => {
  test("doesn't mislead a rival's acquire", async ({ server, client, session, after }) => {
    for (let position = 0; ; position++) {
      let commandsLeft = Infinity;
      const proxy = await flushingProxy((await server("memcached-1.6.38")).port, () => commandsLeft-- === 0);
      after(() => proxy.close());
      const own = session(memcached(client(proxy.address() as AddressInfo)));
      await putInService(own);
      await grant(own, "k", { ttlMs: 60_000 });

      commandsLeft = position;
      expect((await acquire(own, "k", { owner: BOB })).kind).not.toBe("granted");
      if (commandsLeft >= 0) return expect(position).toBeGreaterThan(1);
    }
  });
});

/** Asks `mustFlush` before it forwards each command. */
async function flushingProxy(port: number, mustFlush: () => boolean) {
  const proxy = createServer((client) => {
    const server = connect(port, "127.0.0.1");
    server.on("error", () => client.destroy()).pipe(client);
    client.on("error", () => undefined).on("close", () => server.destroy());

    let unsent = Buffer.of();
    client.on("data", (bytes) => {
      unsent = Buffer.concat([unsent, bytes]);
      while (unsent.length >= HEADER_BYTES) {
        const length = HEADER_BYTES + unsent.readUInt32BE(BODY_LENGTH_OFFSET);
        if (unsent.length < length) return;
        if (mustFlush()) server.write(FLUSH);
        server.write(unsent.subarray(0, length));
        unsent = unsent.subarray(length);
      }
    });
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  return proxy;
}
