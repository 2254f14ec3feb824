/** Writes the history of a world while it runs. */
import type { HeldLease } from "../../src/core/locker/lease/held-lease.js";
import { ownerHash, type LeaseEvent, type LockerEvents } from "../../src/core/locker/report/events.js";
import type {
  ForcedRecord,
  LeaseRecord,
  LossRecord,
  OverstatedRecord,
  RefusalRecord,
  WriteRecord,
} from "./history.js";
import type { AcquireRequest } from "../../src/core/protocol/lock-record.js";
import type { Kernel } from "./kernel.js";
import type { SimProcess } from "./process.js";

/** Everything that a recorder has. */
interface Records {
  readonly leases: readonly LeaseRecord[];
  readonly writes: readonly WriteRecord[];
  readonly losses: readonly LossRecord[];
  readonly silentLosses: readonly LeaseRecord[];
  readonly overstated: readonly OverstatedRecord[];
  readonly refusals: readonly RefusalRecord[];
  readonly forced: readonly ForcedRecord[];
}

/** The recorder of one world. */
export interface Recorder {
  /** A request leaves a client. */
  sent(process: SimProcess, operation: string, args: readonly unknown[]): void;
  /** Returns the owner of the attempt that won it. */
  acquired(process: SimProcess, event: LockerEvents["acquired"]): string | undefined;
  failed(process: SimProcess, event: LockerEvents["acquireFailed"], quorum: number): void;
  /** The caller received the lease that the event announced. */
  given(process: SimProcess, lease: HeldLease): LeaseRecord | undefined;
  extended(process: SimProcess, event: LockerEvents["extended"]): void;
  lost(process: SimProcess, event: Omit<LockerEvents["lost"], "heldMs">): void;
  /** A lease that is left to expire has no `lost` event, so only its signal shows when it ends. */
  followSignal(process: SimProcess, lease: HeldLease): void;
  /** The holder released the lease, or died. */
  over(lease: LeaseRecord, atMs: number): void;
  crashed(process: SimProcess): void;
  wrote(lease: LeaseRecord, accepted: boolean): void;
  /** Records the remaining time that a lease reports. */
  said(process: SimProcess, lease: LeaseRecord, remainingMs: number): void;
  noteForced(record: ForcedRecord): void;
  /** After a while without a disturbance every lease whose validity ended must have been lost. */
  noteSilentLosses(): void;
  records(): Records;
  /** How many leases were won in one round trip. */
  fast(): number;
}

interface Entry {
  readonly record: LeaseRecord;
  readonly process: SimProcess;
  readonly owner: string;
  lease: HeldLease | undefined;
  lossNoted: boolean;
}

/** After a disturbance, a process may deliver its signals late for this long. */
const CALM_MS = 450;
const SETTLED_MS = 500;
const ROUNDING_MS = 1e-6;

export function createRecorder(kernel: Kernel): Recorder {
  const entries: Entry[] = [];
  /** By hash of the owner. */
  const byHash = new Map<string, Entry>();
  const raised = new Set<string>();
  /**
   * The first request of the last extension of an owner. A pause may lie between that and the second, but no
   * event.
   */
  const extending = new Map<string, { readonly atMs: number; readonly event: number }>();
  const writes: WriteRecord[] = [];
  const losses: LossRecord[] = [];
  const silentLosses: LeaseRecord[] = [];
  const overstated: OverstatedRecord[] = [];
  const refusals: RefusalRecord[] = [];
  const forced: ForcedRecord[] = [];
  /** Caches the hashes of owners, because hashing costs more than everything else here. */
  const hashes = new Map<string, string>();
  /**
   * The owners of long locks and writers as the backends see them, by the owner without its marks, which is
   * all that a process knows.
   */
  const markedOwners = new Map<string, string>();
  let fast = 0;

  function hashOf(owner: string): string {
    const known = hashes.get(owner);
    if (known !== undefined) return known;
    const hash = ownerHash(owner);
    hashes.set(owner, hash);
    return hash;
  }

  function noteOwner(owner: string): void {
    if (/[~!]/.test(owner)) markedOwners.set(owner.replace(/~\d+|!/g, ""), owner);
  }

  function traceEvent(process: SimProcess, kind: "lease" | "write", text: string): void {
    kernel.trace?.({ atMs: process.atMs(), lane: process.name, kind, text });
  }

  function isCalm(process: SimProcess): boolean {
    const until = process.disturbedUntilMs();
    return until === 0 || process.atMs() - until > CALM_MS;
  }

  function enter(
    process: SimProcess,
    event: LeaseEvent,
    from: { readonly owner: string; readonly atMs: number },
  ): void {
    const record: LeaseRecord = {
      id: entries.length + 1,
      client: process.name,
      key: event.key,
      owner: from.owner,
      token: event.token,
      wonAtMs: process.atMs(),
      attemptAtMs: from.atMs,
      ends: [],
      probe: process.probe,
      overAtMs: Number.POSITIVE_INFINITY,
    };
    const entry: Entry = { record, process, owner: from.owner, lease: undefined, lossNoted: false };
    entries.push(entry);
    byHash.set(event.ownerHash, entry);
  }

  return {
    sent(process: SimProcess, operation: string, args: readonly unknown[]): void {
      if (operation === "acquire") noteOwner((args[0] as AcquireRequest).owner);
      if (operation !== "raise" && operation !== "extend") return;
      const { owner } = args[0] as { readonly owner: string };
      if (operation === "raise") raised.add(owner);
      else if (extending.get(owner)?.event !== kernel.events) {
        extending.set(owner, { atMs: process.atMs(), event: kernel.events });
      }
    },

    acquired(process: SimProcess, event: LockerEvents["acquired"]): string | undefined {
      const stored = (owner: string): string => markedOwners.get(owner) ?? owner;
      const found = process.attempt((owner) => hashOf(stored(owner)) === event.ownerHash);
      if (found === undefined) return undefined;
      const attempt = { ...found, owner: stored(found.owner) };
      enter(process, event, attempt);
      if (!raised.has(attempt.owner)) fast++;
      traceEvent(process, "lease", `holds ${event.key} with token ${event.token}`);
      return attempt.owner;
    },

    failed(process: SimProcess, { key, reason, votes }: LockerEvents["acquireFailed"], quorum: number): void {
      if (reason !== "held" && reason !== "contended") return;
      const atMs = process.atMs();
      // A lease outlasts its job while a nested call that has borrowed it still waits for other keys.
      const isOwn = ({ record, lease, process: holder }: Entry): boolean =>
        holder === process &&
        record.key === key &&
        (record.overAtMs >= atMs || (lease?.remainingMs ?? 0) > 0);
      // A process needn't ask anyone to know that it holds the key itself.
      if (votes.length === 0 && entries.some(isOwn)) return;

      // A semaphore's refusal may rest on a read, in which a backend without the lock replies "free".
      const replies = votes.filter(({ vote }) => ["held", "granted", "free"].includes(vote)).length;
      refusals.push({ client: process.name, key, atMs, replies, quorum });
    },

    given(process: SimProcess, lease: HeldLease): LeaseRecord | undefined {
      const entry = entries.findLast(
        (each) =>
          each.lease === undefined &&
          each.process === process &&
          each.record.key === lease.key &&
          each.record.token === lease.token,
      );
      if (entry === undefined) return undefined;
      entry.lease = lease;
      entry.record.ends.push({ setAtMs: entry.record.wonAtMs, validUntil: lease.life.validUntil });
      return entry.record;
    },

    extended(process: SimProcess, event: LockerEvents["extended"]): void {
      const entry = byHash.get(event.ownerHash);
      if (entry?.lease === undefined) return;
      const { record, lease, owner } = entry;
      const atMs = process.atMs();
      const before = record.ends.at(-1)?.validUntil;
      const behindOldEnd =
        before !== undefined &&
        record.probe(atMs) >= before &&
        record.probe(process.disturbedUntilMs()) < before;
      record.ends.push({
        setAtMs: atMs,
        validUntil: lease.life.validUntil,
        sentAtMs: extending.get(owner)?.atMs,
        behindOldEnd,
      });
      traceEvent(process, "lease", `extended ${record.key} with token ${record.token}`);
    },

    lost(process: SimProcess, event: Omit<LockerEvents["lost"], "heldMs">): void {
      const entry = byHash.get(event.ownerHash);
      if (entry === undefined) return;
      const { record } = entry;
      const atMs = process.atMs();
      const end = record.ends.at(-1)?.validUntil;
      if (event.reason === "expired" && end !== undefined && record.overAtMs > atMs && isCalm(process)) {
        losses.push({ atMs, lease: record, remainingMs: end - record.probe(atMs) });
      }
      entry.lossNoted = true;
      record.overAtMs = Math.min(record.overAtMs, atMs);
      traceEvent(process, "lease", `lost ${record.key} with token ${record.token}: ${event.reason}`);
    },

    followSignal(process: SimProcess, lease: HeldLease): void {
      const { signal } = lease;
      const onAbort = (): void => {
        const event = lease.reporter.event({ reason: (signal.reason as LockerEvents["lost"]).reason });
        if (byHash.get(event.ownerHash)?.lossNoted === false) this.lost(process, event);
      };
      if (signal.aborted) onAbort();
      else signal.addEventListener("abort", onAbort);
    },

    over(lease: LeaseRecord, atMs: number): void {
      lease.overAtMs = Math.min(lease.overAtMs, atMs);
    },

    crashed(process: SimProcess): void {
      for (const { record, process: holder } of entries) {
        if (holder === process) record.overAtMs = Math.min(record.overAtMs, kernel.nowMs);
      }
    },

    wrote(lease: LeaseRecord, accepted: boolean): void {
      writes.push({ atMs: kernel.nowMs, lease, accepted });
      kernel.trace?.({
        atMs: kernel.nowMs,
        lane: lease.client,
        kind: "write",
        text: `write to ${lease.key} with token ${lease.token} is ${accepted ? "accepted" : "refused"}`,
      });
    },

    said(process: SimProcess, lease: LeaseRecord, remainingMs: number): void {
      const end = lease.ends.at(-1)?.validUntil;
      const atMs = process.atMs();
      // A pause right after the check makes any answer stale, which is what guards are for.
      if (end === undefined || remainingMs <= 0 || process.disturbedUntilMs() >= atMs) return;
      if (lease.probe(atMs) > end + ROUNDING_MS) overstated.push({ atMs, lease, remainingMs });
    },

    noteForced(record: ForcedRecord): void {
      forced.push(record);
    },

    noteSilentLosses(): void {
      for (const { record, process, lossNoted } of entries) {
        const end = record.ends.at(-1)?.validUntil;
        if (lossNoted || process.hasCrashed() || end === undefined || record.overAtMs < kernel.nowMs)
          continue;
        if (process.disturbedUntilMs() !== 0 && kernel.nowMs - process.disturbedUntilMs() < SETTLED_MS)
          continue;
        if (record.probe(kernel.nowMs) > end + 1) silentLosses.push(record);
      }
    },

    records: () => ({
      leases: entries.map(({ record }) => record),
      writes,
      losses,
      silentLosses,
      overstated,
      refusals,
      forced,
    }),
    fast: () => fast,
  };
}
