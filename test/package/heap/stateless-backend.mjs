/**
 * A backend that grants every lock and stores none, so that only this library's own allocations are measured.
 */

/**
 * @param {string} name
 * @param {() => Promise<unknown>} [answer] what is waited for before each answer to a step of a lock
 */
export function stateless(name, answer = async () => undefined) {
  const capabilities = {
    earlyByMs: 0,
    lateByMs: 0,
    expiryClock: "monotonic",
    durable: true,
    lists: false,
    acquireRoundTrips: 1,
  };
  let asked = 0;
  let metadata;
  const after = async (reply) => {
    await answer();
    return reply;
  };
  const now = { atLeastMs: 1, atMostMs: 1 };
  const open = () => ({
    read: async () => ({ now, wall: undefined, metadata, origin: name, serverId: name, found: [] }),
    write: async () => ["written"],
    swapMetadata: async (value) => {
      metadata = { value, version: value };
      return "written";
    },
    fast: {
      acquire: ({ proposal }) => {
        asked++;
        return after({ kind: "granted", fence: proposal });
      },
      extend: () => after("extended"),
      release: () => after("released"),
    },
    close: async () => undefined,
  });
  return { kind: "stateless", name, address: name, client: {}, capabilities, open, asked: () => asked };
}
