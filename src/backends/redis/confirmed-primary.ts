/**
 * The connections to the primary of a Sentinel group, which only count while a Sentinel confirms that primary
 * (`sentinel-majority.ts`).
 *
 * When the confirmation has run out, replies are held back until the next one. Closing the connections at
 * once would fail the first requests of a process that has only been paused, and using them would let that
 * process renew its leases on a primary that was replaced meanwhile.
 */
import { realTime } from "../../core/runtime/real-time.js";
import type { Link } from "../connection/link.js";

/** Polls are counted, not timed, so that a blocked process doesn't use up the Sentinels' time. */
const MAX_UNCONFIRMED_POLLS = 4;

export class ConfirmedPrimary {
  /** Open or not yet. They all lead to `#address`. */
  readonly #links = new Set<Link>();
  readonly #heldReplies: (() => void)[] = [];
  #address: string | undefined;
  #confirmedUntil = -Infinity;
  #unconfirmedPolls = 0;

  get hasLinks(): boolean {
    return this.#links.size > 0;
  }

  get #isConfirmed(): boolean {
    return realTime.monotonicMs() < this.#confirmedUntil;
  }

  /** The link is closed when the primary changes, or stays unconfirmed. */
  add(link: Link, address: string): void {
    if (address !== this.#address) return link.close(movedTo(this.#address));

    this.#links.add(link);
    link.onClose(() => this.#links.delete(link));
    link.holdReply = () =>
      this.#isConfirmed ? undefined : new Promise((resolve) => this.#heldReplies.push(resolve));
  }

  /** `until` is in milliseconds on the monotonic clock. */
  confirm(address: string, until: number): void {
    const hasMoved = address !== this.#address;
    this.#address = address;
    this.#confirmedUntil = hasMoved ? until : Math.max(until, this.#confirmedUntil);
    if (hasMoved) this.#closeAll(movedTo(address));
    if (!this.#isConfirmed) return;

    this.#unconfirmedPolls = 0;
    for (const release of this.#heldReplies.splice(0)) release();
  }

  /** Call this whenever a poll is due, even if there is no Sentinel to ask. */
  onPollDue(): void {
    if (this.#isConfirmed || ++this.#unconfirmedPolls <= MAX_UNCONFIRMED_POLLS) return;
    this.#unconfirmedPolls = 0;
    this.#closeAll(new Error("no Sentinel that reaches a majority of its group confirms the primary"));
  }

  #closeAll(cause: Error): void {
    this.#heldReplies.length = 0;
    for (const link of this.#links) link.close(cause);
  }
}

function movedTo(address: string | undefined): Error {
  return new Error(`the primary has moved to ${address}`);
}
