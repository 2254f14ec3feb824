/** A proxy whose delays can be changed at any time, also for the connections that are open. */
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";

const LATE_EVERY = 20;

/**
 * `roundTripMs` delays all replies. One reply in twenty is also `lateMs` late, and holds up those behind it.
 */
export async function startRoute(url, { after }) {
  const route = { url: new URL(url), roundTripMs: 0, lateMs: 0 };
  const port = Number(route.url.port);
  let replies = 0;

  const listener = createServer({ noDelay: true }, (client) => {
    const server = connect({ host: "127.0.0.1", port, noDelay: true });
    let delivered = Promise.resolve();
    const deliver = (delayMs, action) => {
      const due = delayMs > 0 ? sleep(delayMs) : undefined;
      delivered = delivered.then(() => due).then(action);
    };
    server.on("data", (bytes) => {
      const lateMs = ++replies % LATE_EVERY === 0 ? route.lateMs : 0;
      deliver(route.roundTripMs + lateMs, () => client.write(bytes));
    });
    server.on("error", () => undefined).on("close", () => deliver(0, () => client.end()));
    client.on("error", () => undefined).on("close", () => server.destroy());
    client.pipe(server);
  });
  await once(listener.listen(0, "127.0.0.1"), "listening");
  after(() => listener.close());

  route.url.port = String(listener.address().port);
  return route;
}
