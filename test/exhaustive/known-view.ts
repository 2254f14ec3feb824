/**
 * A view of `core/protocol/membership-view.ts`, with its transitions cached. The search meets the same few
 * thousand views millions of times. This file adds no rules: every answer comes from the shipped functions.
 */
import { broken } from "../../src/core/protocol/assert.js";
import * as rules from "../../src/core/protocol/membership-view.js";
import { formatMembership, parseMembership } from "../../src/core/protocol/membership.js";
import { instant, type Instant } from "../../src/core/protocol/time.js";

/** Earlier replies keep only their order, as 0, -1 and so on. */
const NOW = instant(1);
const LATER = instant(2);
const LONG_AGO = instant(-100);

/** What a server replies about itself. */
export interface Status {
  readonly membership: string | undefined;
  /** Empty, and the bootstrap pause is not over. */
  readonly isPausing: boolean;
}

const known = new Map<string, KnownView>();

export class KnownView {
  readonly id = known.size;
  readonly view: rules.View;
  readonly mayLock: boolean;
  readonly isTwin: readonly boolean[];
  readonly #next = new Map<string, KnownView>();
  readonly #toInstall = new Map<string, string | undefined>();

  private constructor(view: rules.View) {
    this.view = view;
    this.mayLock = rules.mayLock(view);
    const { membership, endpoints } = view;
    this.isTwin = endpoints.map(
      (each) => membership !== undefined && rules.isTwin(membership, each, endpoints),
    );
  }

  /** Equal views are the same object. */
  static of(view: rules.View): KnownView {
    const key = JSON.stringify(view);
    const found = known.get(key) ?? new KnownView(view);
    known.set(key, found);
    return found;
  }

  /** The same view once time has passed: all its replies are from earlier. */
  aged(): KnownView {
    return this.#after("aged", () => {
      const times = this.view.endpoints.flatMap(({ reply }) =>
        reply ? [reply.askedAt, reply.receivedAt] : [],
      );
      const newestFirst = [...new Set(times)].sort((a, b) => b - a);
      const earlier = (at: Instant): Instant => instant(0 - newestFirst.indexOf(at));

      const endpoints = this.view.endpoints.map((each) => {
        if (each.reply === undefined) return each;
        const [askedAt, receivedAt] = [earlier(each.reply.askedAt), earlier(each.reply.receivedAt)];
        const pauseEndsAt = rules.isWiped(each) ? LATER : LONG_AGO;
        return { ...each, reply: { ...each.reply, firstAskedAt: askedAt, askedAt, receivedAt, pauseEndsAt } };
      });
      return { ...this.view, endpoints };
    });
  }

  afterReply(index: number, { membership, isPausing }: Status, holdsLease: boolean): KnownView {
    return this.#after(`${index} ${membership} ${isPausing} ${holdsLease}`, () => {
      const pauseEndsAt = isPausing ? LATER : LONG_AGO;
      const reply = {
        stored: parseMembership(membership),
        firstAskedAt: NOW,
        askedAt: NOW,
        receivedAt: NOW,
        pauseEndsAt,
      };
      const next = rules.observe(this.view, index, reply, holdsLease);
      const invariant = rules.brokenInvariantOf(this.view, next, holdsLease);
      return invariant === undefined ? next : broken(invariant);
    });
  }

  afterFailure(index: number, holdsLease: boolean): KnownView {
    return this.#after(`${index} failed ${holdsLease}`, () =>
      rules.observe(this.view, index, "failed", holdsLease),
    );
  }

  toInstall(index: number, holdsLease: boolean, hasWaited: boolean): string | undefined {
    const key = `${index} ${holdsLease} ${hasWaited}`;
    if (!this.#toInstall.has(key)) {
      const stored = rules.membershipToInstall(this.view, index, { holdsLease, hasWaited });
      this.#toInstall.set(key, stored && formatMembership(stored));
    }
    return this.#toInstall.get(key);
  }

  /** The text that the endpoint last showed, if that is the membership of an abandoned deployment. */
  leftoverAt(index: number): string | undefined {
    const { membership, endpoints } = this.view;
    const endpoint = rules.endpointAt(this.view, index);
    const stored = endpoint.reply?.stored;
    return membership && stored && rules.isLeftover(membership, endpoint, endpoints)
      ? formatMembership(stored)
      : undefined;
  }

  #after(event: string, compute: () => rules.View): KnownView {
    const next = this.#next.get(event) ?? KnownView.of(compute());
    this.#next.set(event, next);
    return next;
  }
}
