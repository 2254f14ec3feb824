/** A server that reports no replication id, as Azure Cache for Redis does. */
import { once } from "node:events";
import { connect, createServer, type AddressInfo } from "node:net";
import { Redis } from "ioredis";
import { expect, onTestFinished } from "vitest";
import { redis } from "../../../../src/backends/redis.js";
import { describeWithServers } from "../../../support/servers/needs.js";
import { eventually, grant, putInService, test } from "../../../support/kit.js";

/**
 * Scripts call INFO inside the server, where no proxy can shorten it. So this one renames the field that they
 * look for, which to them is the same.
 */
async function clientWithoutField(serverPort: number): Promise<Redis> {
  const proxy = createServer((near) => {
    const far = connect(serverPort, "127.0.0.1");
    near.on("data", (bytes) =>
      far.write(bytes.toString("latin1").replaceAll("master_replid:", "absent_replid:"), "latin1"),
    );
    far.pipe(near);
    near.on("error", () => undefined).on("close", () => far.destroy());
    far.on("error", () => undefined).on("close", () => near.destroy());
  }).listen(0, "127.0.0.1");
  await once(proxy, "listening");

  const client = new Redis((proxy.address() as AddressInfo).port, "127.0.0.1", { lazyConnect: true });
  onTestFinished(() => {
    client.disconnect();
    proxy.close();
  });
  return client;
}

await describeWithServers(["redis-7"], "a server without a replication id", (serverName) => {
  test("grants locks, and is quarantined after a restart with its data", async ({ server, session }) => {
    const running = await server({ server: serverName, appendOnly: "always" });
    const opened = session(redis(await clientWithoutField(running.port)), { quarantineMs: 60_000 });
    await putInService(opened);
    await grant(opened, "k");

    await running.restart("kept");
    await eventually("a reply", () => opened.status().then(Boolean, () => false));
    expect((await opened.status()).kind).toBe("quarantined");
  });

  test("never counts as old, since it may be a promoted replica", async ({ server, client, session }) => {
    const running = await server({ server: serverName });
    expect(await session(redis(client(running))).peek()).toHaveProperty("intactMs", expect.any(Number));
    const peeked = await session(redis(await clientWithoutField(running.port))).peek();
    expect(peeked).toEqual({ kind: "blank", intactMs: undefined });
  });
});
