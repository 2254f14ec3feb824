/**
 * Reads the records of keys without writing anything, and works out how far each backend's reply can be
 * trusted.
 */
import type { KeySighting } from "../../protocol/key-status.js";
import type { QuorumRule } from "../../protocol/quorum.js";
import type { KeyRecord, PeekReply } from "../../store/backend.js";
import type { LockerCore } from "../core.js";
import type { Endpoint } from "../endpoint/endpoint.js";
import { isUnreachable } from "./classify.js";
import { sightingOf } from "./holders.js";
import { peekAt, query, type Answer } from "./query.js";

/** One backend's record of a key, and its status just afterwards. */
export type Reading = Answer<{ readonly record: KeyRecord; readonly status: PeekReply }>;

export interface KeysRead {
  readonly status: Answer<PeekReply>;
  /** In the order of the keys. */
  readonly readings: readonly Reading[];
}

/** Reads some keys on one backend. Rejects only with `CLOSED`. @internal */
export async function readKeys(
  core: LockerCore,
  endpoint: Endpoint,
  keys: readonly string[],
): Promise<KeysRead> {
  const records = await Promise.all(
    keys.map((key) => query(core, endpoint, (session, caller) => session.inspect(key, caller))),
  );

  // The status is read last. Suppose A said that it is in service, and then lost its data before the key was
  // read. A key that is held would look free, on a server that seems to have lost nothing.
  const status = silenceAmong(records) ?? (await peekAt(core, endpoint));
  if (status.kind === "fault") core.membership.failed(endpoint, status.error);

  const readings = records.map((record): Reading => {
    if (status.kind === "fault") return status;
    if (record.kind === "fault") return record;
    return { kind: "reply", reply: { record: record.reply, status: status.reply } };
  });
  return { status, readings };
}

/** A backend that has answered none of the reads isn't worth a second timeout. */
function silenceAmong(records: readonly Answer<KeyRecord>[]): Answer<never> | undefined {
  const silences = records
    .filter((each) => each.kind === "fault")
    .filter(({ error }) => isUnreachable(error.code));
  return silences.length === records.length ? silences[0] : undefined;
}

/**
 * Turns the reading of a duplicate, or of a member that lacks our membership, into a fault. A spare's reading
 * stands, because spares store locks too. A later reply can change the result, as for `asVotes`. @internal
 */
export function asCounted({ membership }: LockerCore, endpoint: Endpoint, reading: Reading): Reading {
  if (reading.kind === "fault" || reading.reply.status.kind === "unused" || membership.isSpare(endpoint))
    return reading;
  const error = membership.refusalOf(endpoint, reading.reply.status);
  return error === undefined ? reading : { kind: "fault", error };
}

/**
 * The arguments of `keyStatus`, from one counted reading per endpoint. Undefined stands for a missing reply.
 * @internal
 */
export function sightingsOf(
  { endpoints, membership }: LockerCore,
  readings: readonly (Reading | undefined)[],
): [seen: readonly KeySighting[], rule: QuorumRule] {
  const seen = readings.map((each) =>
    each?.kind === "reply" ? sightingOf(each.reply.record, each.reply.status.kind !== "in-service") : SILENT,
  );
  const members = membership.listedMembers();
  // Members that this locker doesn't list may hold the lock too, so they count as silent.
  const unlisted = Array.from({ length: Math.max(0, membership.size - members.length) }, () => SILENT);
  const rule = { ...membership.quorumConfig, isSpare: endpoints.map((each) => !members.includes(each)) };
  return [[...seen, ...unlisted], rule];
}

const SILENT: KeySighting = { kind: "fault" };
