/** A proxy that makes a server slow: it takes `costMs` for each request, one request at a time. */
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";

/** A request of this size costs twice as much as an empty one, so batching helps, but isn't free. */
const DOUBLE_COST_BYTES = 2_000;

const weightBySize = (bytes) => 1 + bytes.length / DOUBLE_COST_BYTES;

/** Servers whose throttles share a queue take turns, as if they ran on one slow machine. */
export const createQueue = () => ({ tail: Promise.resolve(), dueAtMs: 0 });

export async function startThrottle(
  { url, port },
  { after, weightOf = weightBySize, queue = createQueue() },
) {
  const throttle = { url, costMs: 0 };

  const listener = createServer({ noDelay: true }, (client) => {
    const server = connect({ host: "127.0.0.1", port, noDelay: true });
    const forward = async (bytes, arrivedAtMs) => {
      // Counting from the plan, and not from a late timer, keeps the capacity the same on a busy machine.
      if (!client.destroyed)
        queue.dueAtMs = Math.max(queue.dueAtMs, arrivedAtMs) + throttle.costMs * weightOf(bytes);
      const leftMs = queue.dueAtMs - performance.now();
      if (leftMs > 0) await sleep(leftMs);
      server.write(bytes);
    };
    client.on("data", (bytes) => {
      const arrivedAtMs = performance.now();
      queue.tail = queue.tail.then(() => forward(bytes, arrivedAtMs));
    });
    client.on("error", () => undefined).on("close", () => server.destroy());
    server.on("error", () => client.destroy()).pipe(client);
  });
  await once(listener.listen(0, "127.0.0.1"), "listening");
  after(() => listener.close());

  throttle.url = url.replace(`:${port}`, `:${listener.address().port}`);
  return throttle;
}
