/**
 * Reads the records of keys without writing anything, and works out how far each backend's reply can be
 * trusted.
 */
import type { BackendError } from "../../errors/errors.js";
import type { KeySighting } from "../../protocol/key-status.js";
import type { KeyRecord, PeekReply } from "../../store/backend.js";
import { shouldSplit } from "../../batching/lane.js";
import type { LockerContext } from "../context.js";
import type { Endpoint } from "../endpoint/endpoint.js";
import { sightingOf } from "./holders.js";
import { peekAt, portionsOf, query, type Answer } from "./query.js";

/**
 * One backend's record of a key, and its status from the same read. An earlier status wouldn't do. Suppose A
 * said that it is in service, and then lost its data before the key was read. A key that is held would look
 * free, on a server that seems to have lost nothing. `Store.read` rules that out within one read.
 */
export type Reading = Answer<{ readonly record: KeyRecord; readonly status: PeekReply }>;

export interface KeysRead {
  /** A fault unless the backend has answered for all keys, apart from those with a fault of their own. */
  readonly status: Answer<PeekReply>;
  /** In the order of the keys. */
  readonly readings: readonly Reading[];
}

interface ReadOptions {
  /** See `Requester.ignoresExpiry`. */
  readonly ignoresExpiry?: boolean;
}

/**
 * Reads some keys on one backend, in as few requests as its store allows, all at once. Rejects only with
 * `CLOSED`. @internal
 */
export async function readKeys(
  context: LockerContext,
  endpoint: Endpoint,
  keys: readonly string[],
  { ignoresExpiry = false }: ReadOptions = {},
): Promise<KeysRead> {
  async function readInPortions(all: readonly string[], size: number): Promise<readonly Reading[]> {
    const portions = await Promise.all([...portionsOf(all, size)].map(readTogether));
    return ([] as readonly Reading[]).concat(...portions);
  }

  async function readTogether(some: readonly string[]): Promise<readonly Reading[]> {
    const answer = await query(
      context,
      endpoint,
      (session, requester) => session.peekAtKeys(some, requester),
      {
        ignoresExpiry,
      },
    );
    if (answer.kind === "reply") {
      const status = answer.reply;
      return status.records.map((record) => ({ kind: "reply", reply: { record, status } }));
    }
    return some.length > 1 && mayConcernOneKey(answer.error)
      ? readInPortions(some, 1)
      : some.map(() => answer);
  }

  const readings = await readInPortions(keys, endpoint.maxPeekedKeys);
  return { status: statusAmong(readings) ?? (await peekAt(context, endpoint)), readings };
}

/** Undefined if each key has a fault that may be its own. */
function statusAmong(readings: readonly Reading[]): Answer<PeekReply> | undefined {
  const shown =
    readings.find((each) => each.kind === "fault" && !mayConcernOneKey(each.error)) ??
    readings.find((each) => each.kind === "reply");
  return shown?.kind === "reply" ? { kind: "reply", reply: shown.reply.status } : shown;
}

function mayConcernOneKey(error: BackendError): boolean {
  return shouldSplit(error, true);
}

/** The argument of `keyStatus`, from one counted reading per endpoint, if it has arrived. @internal */
export function sightingsOf(readings: readonly (Reading | undefined)[]): readonly KeySighting[] {
  return readings.map((each) =>
    each?.kind === "reply" ? sightingOf(each.reply.record, each.reply.status.kind !== "in-service") : SILENT,
  );
}

const SILENT: KeySighting = { kind: "fault" };
