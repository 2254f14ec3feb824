/** memjs reads credentials from variables that belong to the application's cache. */
import { once } from "node:events";
import { connect, createServer, type AddressInfo } from "node:net";
import { pipeline } from "node:stream";
import { expect, vi } from "vitest";
import { openLocker } from "../../../../src/config/index.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { test } from "./kit.js";

const NAME = "memcached-1.6.38";

await describeWithServer(NAME, "a URL without a login", () => {
  test.for(["MEMCACHIER", "MEMCACHE"])("doesn't send %s_PASSWORD", async (provider, { server, after }) => {
    const { port } = await server(NAME);
    let sent = "";
    const proxy = createServer((socket) => {
      socket.on("data", (data) => (sent += data.toString("latin1")));
      pipeline(socket, connect(port, "127.0.0.1"), socket, () => undefined);
    });
    await once(proxy.listen(0, "127.0.0.1"), "listening");
    after(() => proxy.close());
    vi.stubEnv(`${provider}_USERNAME`, "cache");
    vi.stubEnv(`${provider}_PASSWORD`, "hunter2");
    after(() => vi.unstubAllEnvs());

    const backends = [`memcached://127.0.0.1:${(proxy.address() as AddressInfo).port}`];
    const locker = await openLocker({ backends, file: false, env: {} });
    after(() => locker.close());
    const report = await locker.admin.inspect("k");
    expect(sent).not.toContain("hunter2");
    expect(report.backends).toMatchObject([{ kind: "free" }]);
  });
});
