/** Requests that share a few connections, and never wait forever. */
import { expect, test, vi } from "vitest";
import { sharePool, type Pool, type PooledConnection } from "../../../src/backends/shared/pool.js";
import type { BackendError } from "../../../src/errors/errors.js";

interface FakeLane extends PooledConnection {
  readonly number: number;
  usable: boolean;
  ended: boolean;
  readonly onLoss: () => void;
}

/** A server that takes `capacity` connections. */
function server(capacity: number, maxConnections = 3, maxWaitMs = 50) {
  const made: FakeLane[] = [];
  const state = { capacity, tries: 0, answer: Promise.resolve() };
  const client = {};
  const connect = (backend = "b"): Pool<FakeLane> =>
    sharePool(client, {
      backend,
      server: "the server",
      maxConnections,
      maxWaitMs,
      async open(onLoss) {
        state.tries++;
        await state.answer;
        if (made.filter(({ usable }) => usable).length >= state.capacity) {
          throw new Error("too many connections");
        }
        const lane: FakeLane = {
          number: made.length,
          usable: true,
          ended: false,
          onLoss,
          destroy() {
            lane.usable = false;
          },
          end() {
            lane.usable = false;
            lane.ended = true;
          },
        };
        made.push(lane);
        return lane;
      },
    });
  return { connect, made, state };
}

function gate(): { readonly opened: Promise<void>; readonly open: () => void } {
  let open = (): void => undefined;
  const opened = new Promise<void>((resolve) => (open = resolve));
  return { opened, open };
}

test("requests get connections of their own up to the limit, and then take turns", async () => {
  // On a busy machine a turn can take longer than the usual 50 ms.
  const { connect, made } = server(10, 3, 10_000);
  const lanes = connect();
  const busy = new Set<number>();
  const numbers = await Promise.all(
    Array.from({ length: 9 }, () =>
      lanes.use(async ({ number }) => {
        expect(busy.has(number)).toBe(false);
        busy.add(number);
        await new Promise((resolve) => setTimeout(resolve, 2));
        busy.delete(number);
        return number;
      }),
    ),
  );
  expect(made).toHaveLength(3);
  expect(numbers.toSorted()).toEqual([0, 0, 0, 1, 1, 1, 2, 2, 2]);
});

test("a request that waits too long for a connection is refused, and never sent", async () => {
  const { connect } = server(1, 1);
  const lanes = connect();
  const { opened, open } = gate();
  const long = lanes.use(() => opened);
  const error = await lanes.use(async () => "sent").catch((reason: unknown) => reason);
  expect(error).toMatchObject({ code: "BACKEND_UNRESPONSIVE", effect: "none" });
  open();
  await long;
  expect(await lanes.use(async () => "sent")).toBe("sent");
});

test("a server that accepts few connections serves all requests on those", async () => {
  const { connect, state } = server(1);
  const lanes = connect();
  const served = await Promise.all(
    Array.from({ length: 12 }, (_, i) => lanes.use(async () => i).catch((error: Error) => error.message)),
  );
  // The first few ask for connections at once, before any of them is known to work.
  expect(served.filter((each) => typeof each === "number").length).toBeGreaterThanOrEqual(9);
  expect(await lanes.use(async () => "served")).toBe("served");
  expect(state.tries).toBeLessThanOrEqual(4);
});

test("a request that is refused a connection takes one that was given back meanwhile", async () => {
  const { connect, state } = server(1, 3, 10_000);
  const lanes = connect();
  const { opened, open } = gate();
  const working = gate();
  const first = lanes.use(() => working.opened);
  await new Promise(setImmediate);
  state.answer = opened;
  const second = lanes.use(async ({ number }) => number);
  working.open();
  await first;
  open();
  expect(await second).toBe(0);
}, 5_000);

test("all waiting requests fail at once if no connection can be opened, each with the name of its backend", async () => {
  const { connect, state } = server(0, 1, 10_000);
  const errors = await Promise.all(
    ["a", "b", "a", "b"].map((name) =>
      connect(name)
        .use(async () => undefined)
        .catch((error: BackendError) => error),
    ),
  );
  expect(errors.map((error) => (error as BackendError).message)).toEqual([
    "backend a: not connected: too many connections",
    "backend b: not connected: too many connections",
    "backend a: not connected: too many connections",
    "backend b: not connected: too many connections",
  ]);
  expect(state.tries).toBe(1);
});

test("while others work a request gets a connection of its own, but not soon after the server refused one", async () => {
  const now = vi.spyOn(performance, "now").mockReturnValue(5_000);
  const { connect, state } = server(2);
  const lanes = connect();
  const { opened, open } = gate();
  const numbers: number[] = [];
  const work = ({ number }: FakeLane): Promise<void> => {
    numbers.push(number);
    return opened;
  };
  const busy = [lanes.use(work)];
  await new Promise(setImmediate);
  busy.push(lanes.use(work));
  await new Promise(setImmediate);
  expect(numbers).toEqual([0, 1]);
  for (const tries of [3, 3]) {
    await expect(lanes.use(work)).rejects.toThrow(/have been busy/);
    expect(state.tries).toBe(tries);
  }
  now.mockReturnValue(6_001);
  await expect(lanes.use(work)).rejects.toThrow(/have been busy/);
  expect(state.tries).toBe(4);
  now.mockRestore();
  open();
  await Promise.all(busy);
});

test("a broken connection is replaced", async () => {
  const { connect, made } = server(1, 1);
  const lanes = connect();
  await lanes.use(async (lane) => lane.destroy());
  expect(await lanes.use(async ({ number }) => number)).toBe(1);
  made[1]?.destroy();
  expect(await lanes.use(async ({ number }) => number)).toBe(2);
  made[2]?.onLoss();
  expect(made[2]?.usable).toBe(false);
  expect(await lanes.use(async ({ number }) => number)).toBe(3);
});

test("the error of a request that timed out waiting says why no further connection was opened", async () => {
  const { connect } = server(1);
  const lanes = connect();
  const { opened, open } = gate();
  const busy = lanes.use(() => opened);
  await expect(lanes.use(async () => undefined)).rejects.toThrow(/have been busy.*too many connections/);
  open();
  await busy;
});

test("lockers share the connections of a client, and the last one closes them", async () => {
  const { connect, made } = server(1, 1, 10_000);
  const [one, other] = [connect(), connect()];
  await one.use(async () => undefined);
  one.leave();
  expect(made[0]?.ended).toBe(false);
  const { opened, open } = gate();
  const busy = other.use(() => opened);
  const waiting = other.use(async () => undefined).catch((error: unknown) => error);
  other.leave();
  expect(await waiting).toMatchObject({ code: "BACKEND_NOT_CONNECTED" });
  open();
  await busy;
  expect(made[0]?.ended).toBe(true);
  await expect(other.use(async () => undefined)).rejects.toMatchObject({
    code: "BACKEND_NOT_CONNECTED",
  });
  expect(await connect().use(async ({ number }) => number)).toBe(1);
});
