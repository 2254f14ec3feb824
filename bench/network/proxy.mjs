/**
 * A process that holds back the replies of some servers. Timers round to a millisecond, which is the whole
 * delay, so it takes short naps instead.
 */
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { serve } from "../serve.mjs";

/** No socket is read during a nap. Without naps, this process would take a core from the others. */
const NAP_MS = 0.03;
const neverNotified = new Int32Array(new SharedArrayBuffer(4));

/** @type {{ dueAt: number, client: import("node:net").Socket, bytes: Buffer }[]} */
const held = [];
let delayMs = 0;

serve({ listen, setDelay: (ms) => void (delayMs = ms) });

/** Resolves to the port that leads to the server's. */
async function listen(port) {
  const listener = createServer({ noDelay: true }, (client) => {
    const server = connect({ host: "127.0.0.1", port, noDelay: true });
    server.on("data", (bytes) => {
      if (held.push({ dueAt: performance.now() + delayMs, client, bytes }) === 1) setImmediate(deliver);
    });
    server.on("error", () => undefined).on("close", () => client.destroy());
    client.on("error", () => undefined).on("close", () => server.destroy());
    client.pipe(server);
  });
  await once(listener.listen(0, "127.0.0.1"), "listening");
  return listener.address().port;
}

function deliver() {
  if (held[0].dueAt - performance.now() > NAP_MS) Atomics.wait(neverNotified, 0, 0, NAP_MS);
  while (held.length > 0 && held[0].dueAt <= performance.now()) {
    const { client, bytes } = held.shift();
    client.write(bytes);
  }
  if (held.length > 0) setImmediate(deliver);
}
