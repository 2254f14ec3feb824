import { EventEmitter } from "node:events";
import { expect, test } from "vitest";
import { unlessDisconnected } from "../../../../src/guard/redis/unless-disconnected.js";

function ioredis(status: string, options = {}): EventEmitter {
  return Object.assign(new EventEmitter(), { status, options });
}

/** How a call ends whose reply only arrives after these events. */
function outcomeAfter(client: object, events: () => unknown): Promise<unknown> {
  const reply = new Promise((resolve) => setImmediate(resolve, "replied"));
  const outcome = unlessDisconnected(client, reply).catch(({ name }) => name);
  events();
  return outcome;
}

test.for([
  ["ready", ["close"], "NoReplyError"],
  ["connecting", ["close", "close", "ready"], "replied"],
  ["connecting", ["ready", "close"], "NoReplyError"],
] as const)(
  "a call to a client that is %s, and then emits %j, ends as %s",
  async ([status, events, expected]) => {
    const client = ioredis(status);
    expect(await outcomeAfter(client, () => events.forEach((event) => client.emit(event)))).toBe(expected);
  },
);

test.for([
  ["redirects its calls", {}, "replied"],
  ["resends its calls", { retryStrategy: (): number => 1, autoResendUnfulfilledCommands: true }, "replied"],
  ["drops its calls", { retryStrategy: (): number => 1 }, "NoReplyError"],
] as const)("the loss of a Cluster's node that %s", async ([, options, expected]) => {
  const [cluster, node] = [ioredis("ready"), ioredis("ready", options)];
  expect(await outcomeAfter(cluster, () => cluster.emit("+node", node) && node.emit("close"))).toBe(expected);
});

test("all calls share one listener", async () => {
  const client = ioredis("ready");
  await Promise.all([1, 2, 3].map((reply) => unlessDisconnected(client, Promise.resolve(reply))));
  expect(client.listenerCount("close")).toBe(1);
});
