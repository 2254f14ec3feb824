// A network with faults between a client and a server of the same machine.
import { connect, createServer, type Socket } from "node:net";
import { freePort } from "./free-port.js";

// Captured at import, because some tests stop this clock.
const nowMs = performance.now.bind(performance);

export type Direction = "to-server" | "to-client";

export interface TcpProxy {
  readonly port: number;
  /** Where new connections lead. Those that are open stay where they are, as after a change of a DNS name. */
  targetPort: number;
  /**
   * Added to each direction, so a round trip takes twice as long. May be changed at any time; the order of
   * bytes is kept.
   */
  delayMs: number;
  /** Connections from clients that neither side has finished. */
  readonly connections: number;
  /** The connections that clients have opened so far. */
  readonly dials: number;
  /** The pieces that clients have sent so far. Each is a request, or several that were sent together. */
  readonly requests: number;
  /** How much the clients have received so far. */
  readonly replyBytes: number;
  /** Starts to record what clients send, and forgets any earlier recording. */
  record(): void;
  /** What clients have sent since {@link record}, including what hasn't reached the server. */
  sent(): Buffer;
  /**
   * Counts the round trips of an operation: its longest chain of requests in which each was sent after the
   * reply to the one before. Requests that travel side by side count once, however long the server takes.
   */
  roundTripsOf(operation: () => Promise<unknown>): Promise<number>;
  /**
   * Half-open: nothing passes any more, and neither side is notified, also of a connection that the other
   * side has closed. What is sent meanwhile is kept and delivered by {@link heal}, like the kernel's
   * retransmissions after a partition; a side that *resets* its connection discards what it had sent. New
   * connections are accepted and reach the server only after {@link heal}.
   */
  cut(direction?: Direction | "both"): void;
  /**
   * Cuts the direction to the server as soon as the client has got that many further pieces of answers: in
   * the middle of an operation of several requests. Resolves then.
   */
  cutAfter(answers: number): Promise<void>;
  /**
   * Cuts one direction when a client sends `text`, so that either this request or its reply is held back.
   * Resolves then.
   */
  cutAt(text: string, direction: Direction): Promise<void>;
  /** Like {@link cutAt}, for the request that follows `skipped` further ones. */
  cutAtRequest(skipped: number, direction: Direction): Promise<void>;
  /** Ends every cut. */
  heal(): void;
  /** Resets all connections, to both sides, losing what was under way. New ones are welcome. */
  drop(): void;
  /**
   * Loses every byte of the connections of this moment and notifies neither side, as a load balancer does.
   * New ones work.
   */
  blackhole(): void;
  /** {@link drop}, and the port is refused from now on. May be called again. */
  close(): Promise<void>;
}

/**
 * Listens on a free loopback port. A server that refuses shows as a connection that is accepted and reset.
 */
export async function startTcpProxy(options: { targetPort: number; delayMs?: number }): Promise<TcpProxy> {
  const network: Network = {
    delayMs: options.delayMs ?? 0,
    cuts: new Set(),
    answered: () => undefined,
    sent: () => undefined,
    requests: 0,
    replyBytes: 0,
    chain: { length: 0 },
  };
  let { targetPort } = options;
  let dials = 0;
  const links = new Set<Link>();
  const server = createServer({ allowHalfOpen: true, noDelay: true }, (client) => {
    const link = openLink(client, targetPort, { network, closed: () => links.delete(link) });
    links.add(link);
    dials++;
  });
  const port = await listen(server);
  server.unref();
  const drop = (): void => {
    for (const link of links) link.destroy();
  };
  const cutWhen = (isDue: (request: Buffer) => boolean, direction: Direction): Promise<void> =>
    new Promise((resolve) => {
      network.sent = (bytes) => {
        if (!isDue(bytes)) return;
        network.sent = () => undefined;
        network.cuts.add(direction);
        resolve();
      };
    });
  let closing: Promise<void> | undefined;
  return {
    port,
    get targetPort() {
      return targetPort;
    },
    set targetPort(value) {
      targetPort = value;
    },
    get delayMs() {
      return network.delayMs;
    },
    set delayMs(value) {
      network.delayMs = value;
    },
    get connections() {
      return links.size;
    },
    get dials() {
      return dials;
    },
    get requests() {
      return network.requests;
    },
    get replyBytes() {
      return network.replyBytes;
    },
    record: () => void (network.recorded = []),
    sent: () => Buffer.concat(network.recorded ?? []),
    async roundTripsOf(operation) {
      const chain = (network.chain = { length: 0 });
      await operation();
      return chain.length;
    },
    cut: (direction = "both") => {
      if (direction !== "to-client") network.cuts.add("to-server");
      if (direction !== "to-server") network.cuts.add("to-client");
    },
    cutAfter: (answers) =>
      new Promise((resolve) => {
        let left = answers;
        network.answered = () => {
          if (left-- > 0) return;
          network.answered = () => undefined;
          network.cuts.add("to-server");
          resolve();
        };
        network.answered();
      }),
    cutAt: (text, direction) => cutWhen((bytes) => bytes.includes(text), direction),
    cutAtRequest: (skipped, direction) => {
      let left = skipped;
      return cutWhen((bytes) => !isFlowControl(bytes) && left-- === 0, direction);
    },
    heal: () => {
      network.sent = () => undefined;
      network.answered = () => undefined;
      network.cuts.clear();
      for (const link of links) link.pump();
    },
    drop,
    blackhole: () => {
      for (const link of links) link.blackhole();
    },
    close: () => {
      closing ??= new Promise((resolve) => server.close(() => resolve()));
      drop();
      return closing;
    },
  };
}

async function listen(server: ReturnType<typeof createServer>): Promise<number> {
  for (let attempt = 1; ; attempt += 1) {
    const port = await freePort();
    const error = await new Promise<Error | undefined>((resolve) => {
      server.once("error", resolve);
      server.listen(port, "127.0.0.1", () => {
        server.off("error", resolve);
        resolve(undefined);
      });
    });
    if (error === undefined) return port;
    if (attempt === 20) throw error;
  }
}

interface Network {
  delayMs: number;
  cuts: Set<Direction>;
  /** Called before a client gets a piece of an answer. */
  answered: () => void;
  /** Called before a piece of a request is forwarded. */
  sent: (bytes: Buffer) => void;
  recorded?: Buffer[];
  requests: number;
  replyBytes: number;
  /**
   * The longest chain of answered requests. Each count has its own, so that it ignores replies to earlier
   * requests.
   */
  chain: { length: number };
}

interface Link {
  pump(): void;
  blackhole(): void;
  destroy(): void;
}

function openLink(
  client: Socket,
  targetPort: number,
  around: { network: Network; closed: () => void },
): Link {
  const { network } = around;
  let upstream: Socket | undefined;
  /** Of the last request that has reached the server. */
  let onReply: (() => void) | undefined;
  const toClient = openLane("to-client", network, (item) => {
    if (item.kind === "bytes") {
      network.answered();
      network.replyBytes += item.bytes.length;
      item.onReply?.();
    }
    deliver(item, client);
  });
  const toServer = openLane("to-server", network, (item) => {
    if (item.kind === "open") {
      upstream = connect({ port: targetPort, host: "127.0.0.1", allowHalfOpen: true, noDelay: true });
      listenTo(upstream, toClient);
    } else if (upstream !== undefined) deliver(item, upstream);
    if (item.kind === "bytes") onReply = item.onReply ?? onReply;
  });
  const destroy = (): void => {
    toClient.discard();
    toServer.discard();
    client.resetAndDestroy();
    upstream?.resetAndDestroy();
    around.closed();
  };
  const listenTo = (source: Socket, lane: Lane): void => {
    source.on("data", (bytes) => {
      if (source === client) network.sent(bytes);
      const counted = source === client ? extending(network.chain) : onReply;
      lane.push({ kind: "bytes", bytes, onReply: isFlowControl(bytes) ? undefined : counted });
    });
    source.on("end", () => lane.push({ kind: "end" }));
    source.on("error", () => {
      if (network.cuts.has(lane.direction)) lane.discard();
      lane.push({ kind: "reset" });
    });
    source.on("close", () => {
      if (client.destroyed && (upstream === undefined || upstream.destroyed)) destroy();
    });
  };
  client.on("data", (bytes) => {
    network.requests++;
    network.recorded?.push(bytes);
  });
  listenTo(client, toServer);
  toServer.push({ kind: "open" });
  return {
    pump: () => {
      toServer.pump();
      toClient.pump();
    },
    blackhole: () => {
      toServer.blackhole();
      toClient.blackhole();
    },
    destroy,
  };
}

/** Call it when a request is sent, and call the result when its reply arrives. */
function extending(chain: Network["chain"]): () => void {
  const length = chain.length + 1;
  return () => (chain.length = Math.max(chain.length, length));
}

/** The length and type that begin an HTTP/2 PING or WINDOW_UPDATE frame (RFC 9113, sections 6.7 and 6.9). */
const FLOW_CONTROL_FRAMES = new Set([0x000008_06, 0x000004_08]);
const FRAME_HEADER_BYTES = 9;

/** While etcd works on a request, it pings the client. That exchange is no part of the request's chain. */
function isFlowControl(bytes: Buffer): boolean {
  let at = 0;
  while (at + FRAME_HEADER_BYTES <= bytes.length && FLOW_CONTROL_FRAMES.has(bytes.readUInt32BE(at))) {
    at += FRAME_HEADER_BYTES + bytes.readUIntBE(at, 3);
  }
  return at === bytes.length;
}

type Item =
  | { kind: "open" }
  | { kind: "bytes"; bytes: Buffer; onReply: (() => void) | undefined }
  | { kind: "end" }
  | { kind: "reset" };

function deliver(item: Item, sink: Socket): void {
  if (sink.destroyed) return;
  switch (item.kind) {
    case "open":
      return;
    case "bytes":
      sink.write(item.bytes);
      return;
    case "end":
      sink.end();
      return;
    case "reset":
      sink.resetAndDestroy();
      return;
  }
}

interface Lane {
  readonly direction: Direction;
  push(item: Item): void;
  pump(): void;
  discard(): void;
  /** {@link discard}, and what comes later too. */
  blackhole(): void;
}

/** One direction of one connection: what is under way in it, in order. */
function openLane(direction: Direction, network: Network, arrive: (item: Item) => void): Lane {
  let underWay: { dueMs: number; item: Item }[] = [];
  let timer: NodeJS.Timeout | undefined;
  let forgotten = false;
  const pump = (): void => {
    clearTimeout(timer);
    for (;;) {
      const [next] = underWay;
      if (next === undefined || network.cuts.has(direction)) return;
      const restMs = next.dueMs - nowMs();
      if (restMs > 0) {
        timer = setTimeout(pump, restMs);
        return;
      }
      underWay.shift();
      arrive(next.item);
    }
  };
  const discard = (): void => {
    clearTimeout(timer);
    underWay = [];
  };
  return {
    direction,
    push: (item) => {
      if (forgotten) return;
      const dueMs = network.delayMs > 0 ? nowMs() + network.delayMs : 0;
      underWay.push({ dueMs, item });
      pump();
    },
    pump,
    discard,
    blackhole: () => {
      forgotten = true;
      discard();
    },
  };
}
