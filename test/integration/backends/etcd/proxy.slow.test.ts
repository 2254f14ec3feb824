/** gRPC reads its HTTP proxy from the environment. */
import { once } from "node:events";
import { createServer, type AddressInfo } from "node:net";
import { afterEach, expect, vi } from "vitest";
import { etcd } from "../../../../src/backends/etcd.js";
import { expectFault, type Kit } from "../../../support/kit.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { test } from "./kit.js";

afterEach(() => vi.unstubAllEnvs());

/** Starts a proxy that refuses every tunnel, and names it in these variables. */
async function useProxy(variables: readonly string[], after: Kit["after"]): Promise<void> {
  const proxy = createServer((socket) => {
    socket.on("error", () => undefined).once("data", () => socket.end("HTTP/1.1 403 Forbidden\r\n\r\n"));
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  after(() => proxy.close());
  for (const name of ["grpc_proxy", "no_grpc_proxy", "no_proxy"]) vi.stubEnv(name, undefined);
  for (const name of variables) vi.stubEnv(name, `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`);
}

await describeWithServer("etcd-3.5", "an HTTP proxy", () => {
  test("is only used if it is meant for gRPC, and is then named in the error", async ({
    server,
    client,
    session,
    after,
  }) => {
    const running = await server("etcd-3.5");
    const status = (options = {}) => session(etcd(client(running, options))).status();

    await useProxy(["http_proxy", "https_proxy"], after);
    expect((await status()).kind).toBe("blank");
    const grpcOptions = { "grpc.enable_http_proxy": 1 };
    await expectFault(status({ grpcOptions }), "BACKEND_NOT_CONNECTED", /HTTP proxy/);

    await useProxy(["grpc_proxy"], after);
    await expectFault(status(), "BACKEND_NOT_CONNECTED", /HTTP proxy/);
  });
});
