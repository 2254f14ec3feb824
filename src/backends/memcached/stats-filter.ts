/**
 * Drops the statistics that the adapter doesn't use before memjs parses them. Every acquire needs `stats` for the
 * server's clock and eviction counters, and memcached answers with about 90 packets, for each of which memjs
 * allocates five buffers and two strings.
 */
import { HEADER_BYTES } from "./protocol.js";

const USED = [
  "cmd_flush",
  "evictions",
  "flush_enabled",
  "limit_maxbytes",
  "pid",
  "slab_reassign_busy_deletes",
  "slab_reassign_evictions_nomem",
  "time",
  "uptime",
  "version",
] as const;

export type StatName = (typeof USED)[number];

const USED_NAMES = USED.map((name) => Buffer.from(name));
const STAT_OPCODE = 0x10;
const LAST_DIGIT = "9".charCodeAt(0);
/** Offsets in the header of a packet. */
const AT = { opcode: 1, keyLength: 2, bodyLength: 8 } as const;

/** Returns a function for one connection, which takes bytes as they arrive and returns the whole packets to keep. */
export function createStatsFilter(): (chunk: Buffer) => Buffer {
  let incomplete: Buffer = Buffer.alloc(0);

  return (chunk) => {
    const bytes = incomplete.length === 0 ? chunk : Buffer.concat([incomplete, chunk]);
    const kept: Buffer[] = [];
    let start = 0;
    while (start + HEADER_BYTES <= bytes.length) {
      const end = start + HEADER_BYTES + bytes.readUInt32BE(start + AT.bodyLength);
      if (end > bytes.length) break;
      if (!isUnusedStat(bytes, start)) kept.push(bytes.subarray(start, end));
      start = end;
    }

    incomplete = bytes.subarray(start);
    return Buffer.concat(kept);
  };
}

function isUnusedStat(bytes: Buffer, start: number): boolean {
  const keyLength = bytes.readUInt16BE(start + AT.keyLength);
  // The packet that ends the statistics has no key, and neither has an error.
  if (bytes[start + AT.opcode] !== STAT_OPCODE || keyLength === 0) return false;

  const keyStart = start + HEADER_BYTES;
  // Only the health check asks for the statistics of size classes, whose names begin with a number.
  if ((bytes[keyStart] ?? 0) <= LAST_DIGIT) return false;
  return !USED_NAMES.some(
    (name) => name.length === keyLength && name.every((byte, i) => byte === bytes[keyStart + i]),
  );
}
