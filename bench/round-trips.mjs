/**
 * Counts the round trips that an operation waits for, in any protocol. A request belongs to round n + 1 if it
 * is sent after a reply of round n has arrived. Dividing elapsed time by a delay would be simpler, but
 * miscounts under load.
 */
import { once } from "node:events";
import { connect, createServer } from "node:net";

/**
 * Long enough for a client to send all its parallel requests before the first reply, so that they share a
 * round.
 */
const ROUND_TRIP_MS = 60;

/**
 * Starts a proxy in front of a server. Clients connect to its `port`.
 * @param {{ port: number }} server @param {import("./tools.mjs").Tools} tools
 */
export async function startRoundTripCounter(server, { startDetour, after }) {
  const detour = await startDetour(server, 0);
  /** The operation that is being counted: its requests so far, and the last round that has been answered. */
  let operation;

  const proxy = createServer({ noDelay: true }, (client) => {
    const upstream = connect({ host: "127.0.0.1", port: detour.port, noDelay: true });
    client.on("data", () => recordRequest(client));
    upstream.on("data", () => recordReply(client));
    client.on("error", () => upstream.destroy());
    upstream.on("error", () => client.destroy());
    client.pipe(upstream).pipe(client);
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  after(() => proxy.close());

  function recordRequest(client) {
    operation?.requests.push({ client, round: operation.answered + 1, sentAt: performance.now() });
  }

  /**
   * A reply cannot answer anything that was sent less than a round trip ago, such as the ack of an HTTP/2
   * ping.
   */
  function recordReply(client) {
    const latestSentAt = performance.now() - ROUND_TRIP_MS;
    const request = operation?.requests.findLast(
      (each) => each.client === client && each.sentAt <= latestSentAt,
    );
    if (request !== undefined) operation.answered = Math.max(operation.answered, request.round);
  }

  return {
    port: proxy.address().port,

    /** Returns the lowest count among the samples, because a request in the background can add a round. */
    async count(run, samples) {
      detour.delayMs = ROUND_TRIP_MS / 2;
      const counts = [];
      for (let sample = 0; sample < samples; sample++) {
        operation = { requests: [], answered: 0 };
        await run(sample);
        counts.push(operation.answered);
      }
      operation = undefined;
      detour.delayMs = 0;
      return Math.min(...counts);
    },
  };
}
