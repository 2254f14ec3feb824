/** An item's version, its expiration and the limits on its key. */
import type { ClockReading } from "../../core/protocol/time.js";
import type { Read } from "../../core/store/store.js";
import type { Connection } from "./connection.js";
import { expirationIn, type MemcachedRequest } from "./protocol.js";

/** An item's version, which memcached calls its CAS id. We only trust it on the connection that read it. */
export type Cas = Buffer;

export interface ProcessInfo {
  readonly connection: Connection;
  /** The server's wall clock in Unix seconds. */
  readonly time: number;
  readonly now: ClockReading;
  readonly origin: string;
  readonly losses: number;
  readonly hasEvicted: boolean;
}

/** The process is a field of the read, so that it survives the copy that the session keeps for a release. */
export interface MemcachedRead extends Read<Cas> {
  readonly process?: ProcessInfo;
}

export const MAX_KEY_BYTES = 250;
export const PRINTABLE: RegExp = /^[\x21-\x7e]+$/;
/**
 * An item may expire a second early. The clock's lag needs no margin here, since a record's times already
 * include it.
 */
const ITEM_MARGIN_SECONDS = 1;

/** The expiration of an item that must last until `untilMs` on the server's clock. */
export function expirationAt(untilMs: number, { now, process }: MemcachedRead): number {
  // The time may have passed, and an expiration of 0 would mean "never".
  const seconds = Math.max(0, Math.ceil((untilMs - now.atLeastMs) / 1_000));
  return expirationIn(seconds + ITEM_MARGIN_SECONDS, process?.time ?? 0);
}

export function connectionOf({ process }: MemcachedRead): Connection | undefined {
  return process?.connection;
}

/** Never uses "set": if memcached runs out of memory during a "set", it deletes the existing item. */
export function replacing(
  key: string,
  value: string,
  cas: Cas | undefined,
  expiration = 0,
): MemcachedRequest {
  return { op: cas === undefined ? "add" : "replace", key, value, cas, expiration };
}
