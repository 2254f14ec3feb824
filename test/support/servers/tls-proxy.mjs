// The thread of `startTlsProxy` in certificates.ts.
import { connect } from "node:net";
import { createServer } from "node:tls";
import { parentPort, workerData } from "node:worker_threads";

const { targetPort, ...files } = workerData;
const settings = { ...files, requestCert: true, rejectUnauthorized: true, ALPNProtocols: ["h2", "http/1.1"] };
const proxy = createServer(settings, (socket) => {
  const onward = connect(targetPort, "127.0.0.1");
  for (const end of [socket, onward]) {
    end.on("error", () => undefined);
    end.on("close", () => void (socket.destroy(), onward.destroy()));
  }
  socket.pipe(onward).pipe(socket);
});
// eslint-disable-next-line unicorn/require-post-message-target-origin -- A port has no origin.
proxy.listen(0, "127.0.0.1", () => parentPort.postMessage(proxy.address().port));
