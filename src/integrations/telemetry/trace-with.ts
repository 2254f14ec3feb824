/** OpenTelemetry spans: one for each acquire, and one for the lifetime of each lease. */
import type { Attributes, Span, SpanStatusCode, Tracer } from "@opentelemetry/api";
import type { ObservedLease } from "../../core/locker/report/events.js";
import type { Locker } from "../../core/api/locker.js";
import { observeLocker, type LockObserver } from "../../core/locker/report/events.js";
import { failureOf } from "./groups.js";
import { LABEL } from "./instruments.js";

const KEY = "dlock.key";
const TOKEN = "dlock.token";
const ERROR: SpanStatusCode = 2;
/** Outcomes that a caller expects, whose spans are not marked as errors. */
const ORDINARY: ReadonlySet<string> = new Set(["LOCK_HELD", "ABORTED"]);

/** Traces locks under the caller's active span. Returns a function that stops tracing. */
export function traceWith(tracer: Tracer, lockers: readonly Locker[]): () => void {
  const holds = new Map<ObservedLease, Span>();

  function acquireSpan(waitedMs: number, attributes: Attributes): Span {
    return tracer.startSpan("dlock.acquire", { startTime: Date.now() - waitedMs, attributes });
  }

  const observer: LockObserver = {
    acquired(lease, waitedMs) {
      acquireSpan(waitedMs, attributesOf(lease)).end();
      const span = tracer.startSpan("dlock.hold", { attributes: attributesOf(lease) });
      if (span.isRecording()) holds.set(lease, span);
    },
    failed(key, error, waitedMs) {
      endBecause(acquireSpan(waitedMs, { [KEY]: key }), failureOf(error));
    },
    ended(lease, end) {
      const span = holds.get(lease);
      holds.delete(lease);
      if (span === undefined) return;
      if (end === "released") span.end();
      else endBecause(span, end);
    },
  };
  const stops = lockers.map((locker) => observeLocker(locker, observer));
  return () => {
    for (const stop of stops) stop();
    for (const span of holds.values()) span.end();
    holds.clear();
  };
}

function attributesOf({ key, token }: ObservedLease): Attributes {
  return { [KEY]: key, [TOKEN]: String(token) };
}

function endBecause(span: Span, reason: string): void {
  span.setAttribute(LABEL.reason, reason);
  if (!ORDINARY.has(reason)) span.setStatus({ code: ERROR });
  span.end();
}
