/** From version 25, Node refuses an IP address as the TLS server name, which is what gRPC passes. */
import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { expect } from "vitest";
import { runtime } from "../../../../scripts/runtimes.mjs";
import { certificate, startTlsProxy } from "../../../tools/servers/certificates.js";
import { describeWithServer } from "../../../tools/servers/needs.js";
import { test } from "../kit.js";

const CLI = fileURLToPath(new URL("../../../../dist/bin/main.js", import.meta.url));
const LOGIN = `tls.cert=${certificate("client.pem")}&tls.key=${certificate("client.key")}`;

const RAN = { stdout: "ran\n", stderr: "" };
const refused = (why: string): object => ({ code: 69, stdout: "", stderr: expect.stringContaining(why) });

await describeWithServer("etcd-3.5", "TLS to an IP address on the newest Node", () => {
  test.for([
    {
      what: "accepts a certificate that lists it",
      cert: "by-address.pem",
      ca: "by-address.pem",
      outcome: RAN,
    },
    {
      what: "refuses a certificate that doesn't list it",
      cert: "server.pem",
      ca: "ca.pem",
      outcome: refused("IP: 127.0.0.1 is not in the cert's list"),
    },
    {
      what: "refuses an unknown authority",
      cert: "by-address.pem",
      ca: "ca.pem",
      outcome: refused("set tls.ca"),
    },
    {
      what: "checks the address in tls.servername instead",
      cert: "by-address.pem",
      ca: "by-address.pem",
      more: "&tls.servername=127.0.0.2",
      outcome: refused("IP: 127.0.0.2 is not in the cert's list"),
    },
  ])("$what", async ({ cert, ca, more = "", outcome }, { server, after }) => {
    const proxy = await startTlsProxy((await server("etcd-3.5")).port, cert);
    after(() => proxy.stop());

    const url = `etcds://127.0.0.1:${proxy.port}?tls.ca=${certificate(ca)}&${LOGIN}${more}`;
    const wait = outcome === RAN ? "60s" : "3s";
    const command = [CLI, "run", "--backend", url, "--key", "k", "--wait", wait, "--", "echo", "ran"];
    const ended = await promisify(execFile)(await runtime("node"), command).catch((error: unknown) => error);
    expect(ended).toMatchObject(outcome);
  });
});
