/** Dials a server again and again while it is silent, until one of the dials gets a response. */
import { Alarm, type Clock } from "./clock.js";
import { STALL_MS } from "./latency.js";
import type { Link } from "./link.js";

export interface RaceOptions<Client> {
  readonly clock: Clock;
  /** The number of servers that can serve the backend, such as the members of an etcd cluster. */
  readonly servers: number;
  /** The index of the server to dial first. */
  readonly firstServer: number;
  readonly newLink: () => Link;
  /** Connects, up to the server's first reply. A dial is cancelled by closing its link. */
  readonly dial: (link: Link, server: number) => Promise<Client>;
  readonly connectTimeoutMs: () => number;
  /** Called after a second, and at each tick from then on. */
  readonly onSlow: () => void;
  /** Called once, unless the race is stopped first. */
  readonly onEnd: (outcome: RaceOutcome<Client>) => void;
}

export interface Winner<Client> {
  readonly link: Link;
  readonly client: Client;
  readonly server: number;
  readonly dialedAt: number;
}

export type RaceOutcome<Client> =
  | { readonly kind: "won"; readonly winner: Winner<Client> }
  | { readonly kind: "refused"; readonly error: unknown }
  | { readonly kind: "timed-out"; readonly waitingFor: string; readonly remedy: string | undefined };

interface Dial {
  readonly link: Link;
  /** The dial is cancelled to make room for the one with this number. */
  readonly replacedBy: number;
  bytesRead: number;
}

/** How often the race looks for progress. */
const TICK_MS = STALL_MS / 4;

/**
 * The first dial to each server may take the whole connect timeout. Every second in which no dial receives
 * anything starts a backup connection. These last for 1, 2, 1, 4, 1, 2, 1, 8… rounds. So one dial is always
 * fresh when a partition heals, while the kernel is backing off on the older ones, and yet a slow server gets
 * the time that it needs. At most four dials per server are pending within 10 seconds, and one more for each
 * doubling of the timeout.
 */
export class Race<Client> {
  readonly #options: RaceOptions<Client>;
  readonly #pending = new Set<Dial>();
  readonly #ticker: Alarm;
  #dials = 0;
  #rejections = 0;
  /**
   * Ticks are counted, not read from the clock, so that a blocked process doesn't use up the server's time.
   */
  #elapsedMs = 0;
  #silentMs = 0;
  /** The step at which the last dial was cancelled to let the process exit. */
  #cancelledAt: string | undefined;

  constructor(options: RaceOptions<Client>) {
    this.#options = options;
    this.#ticker = new Alarm(options.clock);
    this.#ticker.set("watch", TICK_MS, () => this.#tick());
    this.#dial();
  }

  get isSlow(): boolean {
    return this.#elapsedMs >= STALL_MS;
  }

  /** The step of the dial that has come furthest. */
  get waitingFor(): string {
    return this.#furthest?.sockets.waitingFor ?? this.#cancelledAt ?? "the server";
  }

  /** What to do if that step takes too long. */
  get remedy(): string | undefined {
    return this.#furthest?.sockets.remedy;
  }

  get #furthest(): Link | undefined {
    const links = [...this.#pending].map(({ link }) => link);
    return links.sort((a, b) => b.sockets.bytesRead - a.sockets.bytesRead)[0];
  }

  stop(): void {
    this.#ticker.clear();
    for (const dial of this.#pending) this.#cancel(dial);
  }

  #tick(): void {
    this.#ticker.set("watch", TICK_MS, () => this.#tick());
    this.#elapsedMs += TICK_MS;
    if (this.#elapsedMs >= this.#options.connectTimeoutMs()) {
      return this.#end({ kind: "timed-out", waitingFor: this.waitingFor, remedy: this.remedy });
    }

    this.#silentMs = this.#hasProgressed() ? 0 : this.#silentMs + TICK_MS;
    for (const { link } of this.#pending) link.sockets.unref();
    if (this.isSlow) this.#letProcessExit();
    if (this.#silentMs >= STALL_MS) this.#dial();
    if (this.isSlow) this.#options.onSlow();
  }

  /**
   * A socket that is still connecting keeps the process alive, even if it is unreferenced. With a host that
   * drops all packets, some dial always would. If the process goes on after all, the next backup connection
   * follows within a second.
   */
  #letProcessExit(): void {
    const connecting = [...this.#pending].filter(({ link }) => link.sockets.isConnecting);
    if (connecting.length === 0 || this.#options.clock.mayBeAboutToExit?.() !== true) return;

    for (const dial of connecting) {
      this.#cancelledAt = dial.link.sockets.waitingFor;
      this.#cancel(dial);
    }
  }

  #hasProgressed(): boolean {
    const progressed = [...this.#pending].filter((dial) => dial.link.sockets.bytesRead > dial.bytesRead);
    for (const dial of progressed) dial.bytesRead = dial.link.sockets.bytesRead;
    return progressed.length > 0;
  }

  #dial(): void {
    const { servers, firstServer, newLink, dial: connect } = this.#options;
    const number = this.#dials++;
    const round = Math.floor(number / servers);
    const server = (firstServer + number) % servers;
    this.#silentMs = 0;
    for (const each of this.#pending) if (each.replacedBy <= number) this.#cancel(each);

    const link = newLink();
    const dial = { link, replacedBy: number + servers * roundsOf(round), bytesRead: 0 };
    const dialedAt = this.#options.clock.now();
    this.#pending.add(dial);

    const opened = new Promise<Client>((resolve, reject) => {
      link.onClose(() => reject(link.cause));
      connect(link, server).then(resolve, reject);
    });
    opened.then(
      (client) => this.#onOpen(dial, round, { link, client, server, dialedAt }),
      (error: unknown) => this.#onRejection(dial, round, error),
    );
  }

  #onOpen(dial: Dial, round: number, winner: Winner<Client>): void {
    // The server may have closed the connection right after its reply, or another dial may have won in the
    // same iteration.
    if (!dial.link.isOpen) return this.#onRejection(dial, round, dial.link.cause);
    this.#pending.delete(dial);
    this.#end({ kind: "won", winner });
  }

  #onRejection(dial: Dial, round: number, error: unknown): void {
    if (!this.#pending.delete(dial)) return;
    dial.link.close(error);
    // A backup connection may be refused only because the first dial has taken the server's last free
    // connection.
    if (round > 0) return;

    const { servers } = this.#options;
    if (++this.#rejections === servers) this.#end({ kind: "refused", error });
    else if (this.#dials < servers) this.#dial();
  }

  #cancel(dial: Dial): void {
    this.#pending.delete(dial);
    dial.link.close(new Error("the connection attempt was cancelled"));
  }

  #end(outcome: RaceOutcome<Client>): void {
    this.stop();
    this.#options.onEnd(outcome);
  }
}

/** The largest power of two that divides `round`. */
function roundsOf(round: number): number {
  return round === 0 ? Infinity : round & -round;
}
