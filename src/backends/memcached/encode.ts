/**
 * Lets memjs encode and number a request. Its own methods neither take a CAS id nor return one, so we take
 * the packet that they would send, and add the id.
 */
import { changedMemberError } from "../../core/errors/private-members.js";
import type { MemcachedRequest } from "./protocol.js";

/** The methods of a memjs client that build a packet, and hand it to `perform`. */
export interface Encoder {
  get(key: string, callback: () => void): void;
  delete(key: string, callback: () => void): void;
  add(key: string, value: string, options: object, callback: () => void): void;
  replace(key: string, value: string, options: object, callback: () => void): void;
  perform(key: string, packet: Buffer, seq: number, ...rest: never[]): void;
}

export interface Encoded {
  readonly packet: Buffer;
  /** The reply finds its request by this number. */
  readonly seq: number;
}

/** The position of the CAS id in the header of a packet. */
const CAS_AT = 16;

const ignore = (): void => undefined;

/**
 * Takes over the client's `perform`, so that its methods send nothing. The result throws `MISSING_PACKAGE`
 * for a version of memjs that works differently, such as those before 1.2, which pass no sequence number.
 */
export function encoderOn(client: Encoder): (request: MemcachedRequest) => Encoded {
  const taken: Encoded[] = [];
  client.perform = (_, packet, seq) => void taken.push({ packet, seq });

  return ({ op, key, value = "", expiration = 0, cas }) => {
    if (op === "get" || op === "delete") client[op](key, ignore);
    else client[op](key, value, { expires: expiration }, ignore);

    const encoded = taken.pop();
    if (typeof encoded?.seq !== "number") throw changedMemberError("memjs", "perform");
    cas?.copy(encoded.packet, CAS_AT);
    return encoded;
  };
}
