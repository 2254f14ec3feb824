/** Requests and replies that a store and its session have in common. */
export type { Ticket } from "../protocol/key-queue.js";
export type { AcquireRequest, ExtendRequest } from "../protocol/lock-record.js";

/** "not-owner": there was no live lock of this owner. */
export type ReleaseReply = "released" | "not-owner";

/** The keys to list. */
export interface ListRequest extends PageRequest {
  /** The beginning of the keys; "" for all. */
  readonly prefix: string;
}

/** One page of a listing. */
export interface PageRequest {
  /** {@link ListPage.next} of the page before; undefined for the first page. */
  readonly cursor: string | undefined;
  /** About how many keys to read for one page, so that no page blocks a busy store. */
  readonly pageSize: number;
}

/** A page may be empty although others follow, and a key may come twice. */
export interface ListPage {
  readonly keys: readonly string[];
  /** The cursor of the next page; undefined after the last one. */
  readonly next: string | undefined;
}

/** One thing about a backend that an operator should know. */
export interface Finding {
  /** "problem": a promise of the lock does not hold. "warning": it may not hold. "good": as it should be. */
  readonly level: "good" | "warning" | "problem";
  readonly topic: "version" | "role" | "durability" | "eviction" | "access" | "clock" | "storage";
  /** One sentence without a full stop. */
  readonly text: string;
  /** The advice; undefined when there is nothing to do. */
  readonly remedy?: string | undefined;
}

/** The state of a server, for people. */
export interface HealthCheck {
  /** Product and version, such as "Redis 7.0.15". */
  readonly server: string;
  /** The server's wall clock in milliseconds since 1970; undefined when the store shows none. */
  readonly wallMs: number | undefined;
  /** The precision of `wallMs` in milliseconds. Default 1. */
  readonly wallGrainMs?: number | undefined;
  /** As in `Capabilities`, by the settings of this server. */
  readonly failoverMs?: number | undefined;
  /** As in `BackendIdentity`; left out when the server does not tell. */
  readonly serverId?: string | undefined;
  readonly findings: readonly Finding[];
}
