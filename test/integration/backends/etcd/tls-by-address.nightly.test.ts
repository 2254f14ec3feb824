/** From version 25, Node refuses an IP address as the TLS server name, which is what gRPC passes. */
import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { expect } from "vitest";
import { runtime } from "../../../../scripts/runtimes.mjs";
import { certificate, startTlsProxy } from "../../../support/servers/certificates.js";
import { describeWithServer } from "../../../support/servers/needs.js";
import { test } from "./kit.js";

const CLI = fileURLToPath(new URL("../../../../dist/bin/main.js", import.meta.url));
const TLS = `tls.ca=${certificate("ca.pem")}&tls.cert=${certificate("client.pem")}&tls.key=${certificate("client.key")}`;

async function runOnNewestNode(url: string, wait: string): Promise<unknown> {
  const command = [CLI, "run", "--backend", url, "--key", "k", "--wait", wait, "--", "echo", "ran"];
  return promisify(execFile)(await runtime("node"), command).catch((error: unknown) => error);
}

await describeWithServer("etcd-3.5", "TLS to an IP address on the newest Node", () => {
  test("fails with advice that works", async ({ server, after }) => {
    const proxy = await startTlsProxy((await server("etcd-3.5")).port);
    after(() => proxy.stop());
    const url = `etcds://127.0.0.1:${proxy.port}?${TLS}`;

    expect(await runOnNewestNode(url, "3s")).toMatchObject({
      code: 69,
      stdout: "",
      stderr: expect.stringContaining("Set tls.servername to a host name in the server's certificate"),
    });
    expect(await runOnNewestNode(`${url}&tls.servername=locks.internal`, "60s")).toEqual({
      stdout: "ran\n",
      stderr: "",
    });
  });
});
