/** The instruments of an OpenTelemetry meter. */
import type { BatchObservableCallback, Meter, MetricOptions } from "@opentelemetry/api";
import type { Locker } from "../../core/api/locker.js";
import { BUCKETS, COUNTERS, DURATIONS, GAUGES, type Instrument } from "./instruments.js";
import { countLocks, readGauges } from "./count-locks.js";

/** Durations are recorded in batches of this size. One by one, they cost more CPU time. */
const BATCH_SIZE = 256;

/** Measures lockers with the instruments of `meter`. Returns a function that stops measuring. */
export function measureWith(
  meter: Meter,
  lockers: readonly Locker[],
  groupKey: ((key: string) => string) | undefined,
): () => void {
  // Counters are observed when the SDK collects, which is cheaper than calling the SDK for every lock.
  const observed = {
    ...each(COUNTERS, (name, options) => meter.createObservableCounter(name, options)),
    // Timestamps and latencies must not be summed across instances.
    ...each(GAUGES, (name, options) =>
      options.unit === "s"
        ? meter.createObservableGauge(name, options)
        : meter.createObservableUpDownCounter(name, options),
    ),
  };

  const advice = { explicitBucketBoundaries: [...BUCKETS] };
  const durations = each(DURATIONS, (name, options) => meter.createHistogram(name, { ...options, advice }));
  let waiting: (() => void)[] = [];
  const recordWaiting = (): void => {
    for (const record of waiting) record();
    waiting = [];
  };
  const counts = countLocks(lockers, groupKey, (name, seconds, labels) => {
    waiting.push(() => durations[name].record(seconds, labels));
    if (waiting.length >= BATCH_SIZE) recordWaiting();
  });

  let isStopped = false;
  const observe: BatchObservableCallback = (result) => {
    // Deferred, because the SDK is iterating over its callbacks right now.
    if (isStopped)
      queueMicrotask(() => meter.removeBatchObservableCallback(observe, Object.values(observed)));
    recordWaiting();
    for (const { name, value, labels } of [
      ...counts.read(),
      ...(isStopped ? [] : [...counts.heldSince(), ...readGauges(lockers)]),
    ]) {
      result.observe(observed[name], value, labels);
    }
  };
  meter.addBatchObservableCallback(observe, Object.values(observed));

  // The callback stays registered for one more collection, which may be the final one at SDK shutdown.
  return () => {
    isStopped = true;
    counts.stop();
  };
}

/** Creates one instrument for each entry. */
function each<Name extends string, T>(
  all: Readonly<Record<Name, Instrument>>,
  create: (name: string, options: MetricOptions) => T,
): Readonly<Record<Name, T>> {
  const made = Object.entries<Instrument>(all).map(([key, { name, unit, about }]) => {
    return [key, create(name, { unit, description: about })] as const;
  });
  return Object.fromEntries(made) as Readonly<Record<Name, T>>;
}
