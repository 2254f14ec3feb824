/** How long a connection remembers the addresses of a name. */
import dns from "node:dns";
import { once } from "node:events";
import { createServer, type AddressInfo } from "node:net";
import { expect, onTestFinished, test, vi } from "vitest";
import { reaches, Sockets } from "../../../../src/backends/connection/sockets.js";

test("a name is looked up once, and again after a socket has failed to connect", async () => {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  const lookup = vi.spyOn(dns, "lookup").mockImplementation((...args: unknown[]) => {
    const done = args.at(-1) as (error: null, addresses: dns.LookupAddress[]) => void;
    done(null, [{ address: "127.0.0.1", family: 4 }]);
  });
  const sockets = new Sockets();
  onTestFinished(() => {
    sockets.close("destroy");
    lookup.mockRestore();
  });
  const open = () => sockets.open({ host: "node.test", port });

  (await reaches(open(), "connect")).destroy();
  await reaches(open(), "connect");
  server.close();
  await new Promise((resolve) => open().once("close", resolve));
  expect(lookup).toHaveBeenCalledTimes(1);

  await new Promise((resolve) => open().once("close", resolve));
  expect(lookup).toHaveBeenCalledTimes(2);
});
