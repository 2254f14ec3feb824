/** Every refusal contains the server's own reason, or lists it among the likely causes. */
import { createServer } from "node:tls";
import { connect, type AddressInfo, type Socket } from "node:net";
import { expect } from "vitest";
import { redis } from "../../../../src/backends/redis.js";
import type { NoQuorumError } from "../../../../src/index.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { test } from "../../../support/kit.js";
import { EVERY_CLIENT } from "./every-client.js";

await describeWithServer("redis-7", "a refused lock names the reason", (serverName) => {
  for (const [name, make] of Object.entries(EVERY_CLIENT)) {
    const isNewest = name.endsWith(" 6");
    test(
      `through ${name}`,
      { timeout: 60_000, tags: isNewest ? [] : ["nightly"] },
      async ({ server, locker, after }) => {
        const refusals = async (port: number, login = {}, waitMs = 1_500): Promise<readonly string[]> => {
          const { client, close } = make({ port, ...login });
          after(close);
          const ours = locker({ backends: [redis(client)], waitMs });
          const messages: string[] = [];
          for (let i = 0; i < 3; i++) {
            const error = (await ours.acquire("k").catch((reason: unknown) => reason)) as NoQuorumError;
            messages.push(error.message);
          }
          return messages;
        };

        const full = await server({ server: serverName, args: ["--maxclients", "5"] });
        const others = await Promise.all(Array.from({ length: 5 }, () => connected(full.port)));
        // With a password, the first request of old clients meets the closed connection.
        const first = await refusals(full.port, { password: "secret" }, 0);
        for (const message of [...first, ...(await refusals(full.port))])
          expect(message).toMatch(/max number of clients reached|reached maxclients/);
        for (const other of others) other.destroy();

        const lonely = await server({ server: serverName, args: ["--min-replicas-to-write", "1"] });
        for (const message of await refusals(lonely.port))
          expect(message).toContain("too few of its replicas");

        const encrypted = createServer().on("tlsClientError", () => undefined);
        await new Promise<void>((resolve) => encrypted.listen(0, "127.0.0.1", resolve));
        after(() => encrypted.close());
        const [, ...later] = await refusals((encrypted.address() as AddressInfo).port);
        for (const message of later) expect(message).toContain("it may require TLS");
      },
    );
  }
});

async function connected(port: number): Promise<Socket> {
  const socket = connect(port, "127.0.0.1");
  socket.on("error", () => undefined);
  await new Promise((resolve) => socket.once("connect", resolve));
  return socket;
}
