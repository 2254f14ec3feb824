/** Encodes compare-and-swap requests in memcached's binary protocol. memjs has no methods for them. */

export const OPCODES = { get: 0x00, add: 0x02, replace: 0x03, delete: 0x04 } as const;

export const STATUS = {
  ok: 0x00,
  notFound: 0x01,
  exists: 0x02,
  notStored: 0x05,
} as const;

/** memcached interprets a longer expiration as a Unix timestamp. */
const MAX_RELATIVE_SECONDS = 30 * 24 * 3_600;
const MAX_SECONDS = 0xffff_ffff;
export const HEADER_BYTES = 24;
const NO_BYTES: Buffer = Buffer.alloc(0);

export interface MemcachedRequest {
  readonly op: (typeof OPCODES)[keyof typeof OPCODES];
  readonly key: string;
  readonly value?: string;
  /** The item's expiration, or 0 for never. Only used together with a value. */
  readonly expiration?: number;
  /** The CAS id that the item must still have, as returned in a response. */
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

/** The expiration field for an item that should last `seconds`. `time` is the server's clock in Unix seconds. */
export function expirationIn(seconds: number, time: number): number {
  if (seconds <= MAX_RELATIVE_SECONDS) return seconds;
  const until = time + seconds;
  return until > MAX_SECONDS ? 0 : until;
}
