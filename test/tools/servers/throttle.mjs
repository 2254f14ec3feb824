/** A proxy that makes a server slow: it takes `costMs` for each request, one request at a time. */
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";

/** A request of this size costs twice as much as an empty one, so batching helps, but isn't free. */
const DOUBLE_COST_BYTES = 2_000;

const weightBySize = (bytes) => 1 + bytes.length / DOUBLE_COST_BYTES;

export async function startThrottle({ url, port }, { after, weightOf = weightBySize }) {
  const throttle = { url, costMs: 0 };
  let queue = Promise.resolve();
  let dueAtMs = 0;

  const listener = createServer({ noDelay: true }, (client) => {
    const server = connect({ host: "127.0.0.1", port, noDelay: true });
    const forward = async (bytes, arrivedAtMs) => {
      // Counting from the plan, and not from a late timer, keeps the capacity the same on a busy machine.
      if (!client.destroyed) dueAtMs = Math.max(dueAtMs, arrivedAtMs) + throttle.costMs * weightOf(bytes);
      const leftMs = dueAtMs - performance.now();
      if (leftMs > 0) await sleep(leftMs);
      server.write(bytes);
    };
    client.on("data", (bytes) => {
      const arrivedAtMs = performance.now();
      queue = queue.then(() => forward(bytes, arrivedAtMs));
    });
    client.on("error", () => undefined).on("close", () => server.destroy());
    server.on("error", () => client.destroy()).pipe(client);
  });
  await once(listener.listen(0, "127.0.0.1"), "listening");
  after(() => listener.close());

  throttle.url = url.replace(`:${port}`, `:${listener.address().port}`);
  return throttle;
}
