/** OpenTelemetry metrics and spans for locks. Requires the `@opentelemetry/api` package. */
import type { MeterProvider, TracerProvider } from "@opentelemetry/api";
// A named import of something that an older version lacks would fail before we can check the version.
import * as api from "@opentelemetry/api";
import type { Locker } from "../core/api/locker.js";
import { measureWith } from "./telemetry/measure-with.js";
import { checkArguments } from "./telemetry/count-locks.js";
import { traceWith } from "./telemetry/trace-with.js";
import { MissingPackageError } from "../core/errors/errors.js";
import { optionNames } from "../core/errors/validate.js";

/** Options for {@link instrumentLocker}. */
export interface InstrumentationOptions {
  /**
   * Maps a key to its group, such as `invoice:42` to `invoice`, for the metric attribute `dlock.group`.
   * Groups beyond the first 100 are reported as "other". By default, all keys are counted together.
   */
  readonly groupKey?: ((key: string) => string) | undefined;
  /** Default: the global provider. */
  readonly meterProvider?: MeterProvider | undefined;
  /** Default: the global provider. */
  readonly tracerProvider?: TracerProvider | undefined;
}

const SCOPE = "quorum-lock";

/**
 * Reports the metrics and spans of one or more lockers to OpenTelemetry. Start the SDK first: without one,
 * this does nothing. `docs/reference/events.md` lists the metrics. Returns a function that stops the
 * reporting.
 *
 * @example
 * ```ts
 * import { createLocker } from "quorum-lock";
 * import { memory } from "quorum-lock/memory";
 * import { instrumentLocker } from "quorum-lock/opentelemetry";
 *
 * const locker = createLocker({ backends: [memory(), memory(), memory()] });
 * instrumentLocker(locker, { groupKey: (key) => key.split(/[:#]/)[0] ?? "" });
 * ```
 *
 * @throws InvalidOptionError, MissingPackageError
 */
export function instrumentLocker(
  lockers: Locker | readonly Locker[],
  options: InstrumentationOptions = {},
): () => void {
  if (!("createNoopMeter" in api))
    throw new MissingPackageError(["@opentelemetry/api"], "instrumentLocker needs", { oldest: "1.3" });

  const all = checkArguments(
    lockers,
    options,
    optionNames<InstrumentationOptions>({ groupKey: true, meterProvider: true, tracerProvider: true }),
  );
  const { groupKey, meterProvider = api.metrics, tracerProvider = api.trace.getTracerProvider() } = options;
  const meter = meterProvider.getMeter(SCOPE);
  const stops = [
    ...(meter === api.createNoopMeter() ? [] : [measureWith(meter, all, groupKey)]),
    ...(isWithoutSdk(tracerProvider) ? [] : [traceWith(tracerProvider.getTracer(SCOPE), all)]),
  ];
  return () => {
    for (const stop of stops) stop();
  };
}

/** Until an SDK is registered, the API hands out a proxy that delegates to a no-op provider. */
function isWithoutSdk(provider: TracerProvider): boolean {
  return (
    provider instanceof api.ProxyTracerProvider &&
    provider.getDelegate() === new api.ProxyTracerProvider().getDelegate()
  );
}
