/** Requests of memcached's binary protocol with a version (CAS). memjs has no methods for them. */

export const OPCODES = { get: 0x00, add: 0x02, replace: 0x03, delete: 0x04 } as const;

export const STATUS = {
  ok: 0x00,
  notFound: 0x01,
  exists: 0x02,
  notStored: 0x05,
} as const;

/** memcached takes a longer time for a date in 1970. */
const MAX_RELATIVE_SECONDS = 30 * 24 * 3_600;
const MAX_SECONDS = 0xffff_ffff;
export const HEADER_BYTES = 24;
const NO_BYTES: Buffer = Buffer.alloc(0);

export interface MemcachedRequest {
  readonly op: (typeof OPCODES)[keyof typeof OPCODES];
  readonly key: string;
  readonly value?: string;
  /** Seconds until the item ends; 0 for never. Only with a value. */
  readonly expiration?: number;
  /** The version that the item must still have, as in an answer. */
  readonly cas?: Buffer;
}

export function encode({ op, key, value, expiration = 0, cas }: MemcachedRequest, seq: number): Buffer {
  const extras = value === undefined ? NO_BYTES : Buffer.alloc(8);
  if (value !== undefined) extras.writeUInt32BE(expiration, 4);
  const keyBytes = Buffer.from(key);
  const valueBytes = Buffer.from(value ?? "");
  const header = Buffer.alloc(HEADER_BYTES);
  header.writeUInt8(0x80, 0);
  header.writeUInt8(op, 1);
  header.writeUInt16BE(keyBytes.length, 2);
  header.writeUInt8(extras.length, 4);
  header.writeUInt32BE(extras.length + keyBytes.length + valueBytes.length, 8);
  header.writeUInt32BE(seq, 12);
  cas?.copy(header, 16);
  return Buffer.concat([header, extras, keyBytes, valueBytes]);
}

/** The expiration for an item that lasts this long. `time`: the server's clock, in seconds since 1970. */
export function expirationIn(seconds: number, time: number): number {
  if (seconds <= MAX_RELATIVE_SECONDS) return seconds;
  const until = time + seconds;
  return until > MAX_SECONDS ? 0 : until;
}
