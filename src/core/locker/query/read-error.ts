/** Builds the error of an `isLocked` or a `getHolder` whose replies were inconclusive. */
import {
  NoQuorumError,
  QuarantinedError,
  type QuorumLockError,
  type VoteReport,
} from "../../errors/errors.js";
import type { Explanation } from "../../errors/explain-outage.js";
import { elapsedMs, type Instant } from "../../protocol/time.js";
import type { LockerContext } from "../context.js";
import type { Endpoint } from "../endpoint/endpoint.js";
import { voteReport } from "../endpoint/vote-report.js";
import type { Reading } from "./read-keys.js";

interface FailedRead {
  readonly key: string;
  readonly startedAt: Instant;
  /** Why a quorum of replies wasn't enough. */
  readonly known: Explanation | undefined;
}

const NOT_STARTED = "A quarantine only starts with the next attempt to lock";

/** `readings` has one entry per endpoint. */
export function readError(
  { endpoints, servers, system }: LockerContext,
  readings: readonly (Reading | undefined)[],
  { key, startedAt, known }: FailedRead,
): QuorumLockError {
  const waitedMs = elapsedMs(startedAt, system.now());
  const votes = endpoints.map((endpoint) => voteOf(endpoint, readings[endpoint.index], waitedMs));
  const data = { key, votes, attempts: 1, waitedMs, retryAfterMs: undefined };
  if (known !== undefined) return new NoQuorumError(data, known);

  const haveEnoughReplied = servers.areEnough(({ index }) => readings[index]?.kind === "reply");
  if (!haveEnoughReplied || votes.every(({ vote }) => vote !== "quarantined" && vote !== "blank"))
    return new NoQuorumError(data);

  const waitsMs = readings.map(quarantineLeftMs);
  const retryAfterMs = waitsMs
    .filter(Number.isFinite)
    .sort((a, b) => a - b)
    .find((limitMs) => servers.areEnough(({ index }) => (waitsMs[index] ?? Infinity) <= limitMs));
  return new QuarantinedError(
    { ...data, retryAfterMs },
    readings.some(hasYetToStart) ? NOT_STARTED : undefined,
  );
}

/** What one backend has shown for a key, as errors report it. */
export function voteOf(endpoint: Endpoint, reading: Reading | undefined, elapsedMs: number): VoteReport {
  if (reading?.kind !== "reply") return voteReport(endpoint, reading?.error, elapsedMs);

  const { status, record } = reading.reply;
  if (status.kind === "quarantined") return voteReport(endpoint, status, elapsedMs);
  const backend = endpoint.backend.name;
  if (status.kind === "blank") return { backend, vote: "blank", elapsedMs };
  if (record.lock === undefined) return { backend, vote: "free", elapsedMs };
  return { backend, vote: "held", elapsedMs, remainingMs: record.lock.remainingMs };
}

/** Infinity if the reading doesn't say when its backend will vote. */
function quarantineLeftMs(reading: Reading | undefined): number {
  if (reading?.kind !== "reply" || hasYetToStart(reading)) return Infinity;
  const { status } = reading.reply;
  return status.kind === "quarantined" ? status.remainingMs : 0;
}

function hasYetToStart(reading: Reading | undefined): boolean {
  if (reading?.kind !== "reply") return false;
  const { status } = reading.reply;
  return status.kind === "blank" || (status.kind === "quarantined" && status.hasNotStarted === true);
}
