/** When a dial probes its server without TLS, and what it concludes. */
import { Socket } from "node:net";
import { PassThrough } from "node:stream";
import { expect, test, vi } from "vitest";
import { STEP } from "../../../../src/backends/connection/sockets.js";
import { ConnectDiagnosis } from "../../../../src/backends/redis/connect-diagnosis.js";
import { pass, useVirtualTime } from "../connection/fake-network.js";

useVirtualTime();

function setUp({ usesTls }: { readonly usesTls: boolean }) {
  const probe = new PassThrough();
  const sockets = { bytesRead: 0, waitingFor: "the DNS lookup", open: vi.fn(() => probe) };
  const link = { sockets, isOpen: true, close: vi.fn(), onClose: vi.fn() };
  const diagnosis = new ConnectDiagnosis(link as never, { port: 1 }, usesTls);
  diagnosis.watch(new Socket());
  return { diagnosis, sockets, probe, cause: () => String(link.close.mock.lastCall) };
}

test("a server without TLS is recognized, even if the handshake begins late", async () => {
  const { sockets, probe, cause } = setUp({ usesTls: true });
  await pass(2_000);
  sockets.waitingFor = STEP.tls;
  await pass(500);
  probe.push("+PONG\r\n");
  probe.emit("connect");
  await pass(0);
  expect(cause()).toContain("wrong version number");
});

test("a server that has answered the handshake is never probed, even if it hangs up", async () => {
  const { diagnosis, sockets, cause } = setUp({ usesTls: true });
  Object.assign(sockets, { bytesRead: 1, waitingFor: STEP.tls });
  await pass(2_000);
  diagnosis.close("ECONNRESET");
  expect([cause(), sockets.open.mock.calls]).toEqual(["ECONNRESET", []]);
});

test.for([
  ["ECONNRESET", "it closes new connections immediately (EPIPE)"],
  ["ECONNREFUSED", "ECONNREFUSED"],
] as const)("a probe that fails with %s reports: %s", async ([code, words]) => {
  const { diagnosis, probe, cause } = setUp({ usesTls: false });
  diagnosis.close("EPIPE");
  probe.emit("error", new Error(code));
  await pass(0);
  expect(cause()).toContain(words);
});
