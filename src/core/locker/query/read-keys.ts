/**
 * Reads the records of keys without writing anything, and works out how far each backend's reply can be
 * trusted.
 */
import type { KeySighting } from "../../protocol/key-status.js";
import type { KeyRecord, PeekReply } from "../../store/backend.js";
import type { LockerCore } from "../core.js";
import type { Endpoint } from "../endpoint/endpoint.js";
import { isUnreachable } from "../status/classify.js";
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
    keys.map((key) => query(core, endpoint, (session, requester) => session.inspect(key, requester))),
  );

  // The status is read last. Suppose A said that it is in service, and then lost its data before the key was
  // read. A key that is held would look free, on a server that seems to have lost nothing.
  const status = silenceAmong(records) ?? (await peekAt(core, endpoint));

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

/** The argument of `keyStatus`, from one counted reading per endpoint, if it has arrived. @internal */
export function sightingsOf(readings: readonly (Reading | undefined)[]): readonly KeySighting[] {
  return readings.map((each) =>
    each?.kind === "reply" ? sightingOf(each.reply.record, each.reply.status.kind !== "in-service") : SILENT,
  );
}

const SILENT: KeySighting = { kind: "fault" };
