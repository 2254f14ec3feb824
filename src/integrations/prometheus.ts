/** Lock metrics in the Prometheus text format. No other package is required. */
import type { Locker } from "../core/api/locker.js";
import {
  BUCKETS,
  COUNTERS,
  DURATIONS,
  GAUGES,
  prometheusName,
  type DurationName,
  type Instrument,
  type Labels,
} from "./telemetry/instruments.js";
import { checkArguments, countLocks, readGauges, type Reading } from "./telemetry/count-locks.js";
import { optionNames } from "../core/errors/validate.js";

/** Options for {@link createMetricsExporter}. */
export interface MetricsExporterOptions {
  /**
   * Maps a key to its group, such as `invoice:42` to `invoice`, for the label `dlock_group`. Groups beyond
   * the first 100 are reported as "other". By default, all keys are counted together.
   */
  readonly groupKey?: ((key: string) => string) | undefined;
}

/** The metrics of one or more lockers. */
export interface MetricsExporter {
  /** The value for the HTTP `content-type` header. */
  readonly contentType: string;
  /** The current metrics. It sends no requests and never throws. */
  text(): string;
  /** Stops collecting metrics. The counters keep their last values. */
  stop(): void;
}

/**
 * Starts collecting metrics from one or more lockers, and renders them in the Prometheus text format.
 * `docs/reference/events.md` lists them.
 *
 * @example
 * ```ts
 * import { createServer } from "node:http";
 * import { createLocker } from "quorum-lock";
 * import { memory } from "quorum-lock/memory";
 * import { createMetricsExporter } from "quorum-lock/prometheus";
 *
 * const locker = createLocker({ backends: [memory(), memory(), memory()] });
 * const exporter = createMetricsExporter(locker, { groupKey: (key) => key.split(/[:#]/)[0] ?? "" });
 * createServer((_request, response) => {
 *   response.setHeader("content-type", exporter.contentType);
 *   response.end(exporter.text());
 * }).listen(9464);
 * ```
 *
 * @throws InvalidOptionError
 */
export function createMetricsExporter(
  lockers: Locker | readonly Locker[],
  options: MetricsExporterOptions = {},
): MetricsExporter {
  const all = checkArguments(lockers, options, optionNames<MetricsExporterOptions>({ groupKey: true }));

  const durations: Readonly<Record<DurationName, Map<Labels, Histogram>>> = {
    hold: new Map(),
    wait: new Map(),
  };
  const counts = countLocks(all, options.groupKey, (name, seconds, labels) => {
    const histogram = durations[name].get(labels) ?? { counts: [0, ...BUCKETS.map(() => 0)], sum: 0 };
    durations[name].set(labels, histogram);
    let i = 0;
    while (seconds > (BUCKETS[i] ?? Infinity)) i++;
    histogram.counts[i] = (histogram.counts[i] ?? 0) + 1;
    histogram.sum += seconds;
  });

  /** The number of counters in the last scrape. */
  let shown = Infinity;
  const readCounters = (): readonly Reading<string>[] => {
    const before = shown;
    const readings = counts.read();
    shown = readings.length;
    // Prometheus doesn't count a series that first appears as 1 as an increase, so a new series starts at 0.
    return readings.map((each, i) => (i < before ? each : { ...each, value: 0 }));
  };

  return {
    contentType: "text/plain; version=0.0.4; charset=utf-8",
    text: () =>
      [
        ...valueLines(COUNTERS, "counter", readCounters()),
        ...Object.entries(DURATIONS).flatMap(([name, instrument]) =>
          durationLines(instrument, durations[name as DurationName]),
        ),
        ...valueLines(GAUGES, "gauge", [...counts.heldSince(), ...readGauges(all)]),
        "",
      ].join("\n"),
    stop: () => counts.stop(),
  };
}

interface Histogram {
  /** One per bucket, and one for values above the last bound. */
  readonly counts: number[];
  sum: number;
}

function valueLines(
  instruments: Readonly<Record<string, Instrument>>,
  type: "counter" | "gauge",
  readings: readonly Reading<string>[],
): readonly string[] {
  return Object.entries(instruments).flatMap(([name, instrument]) => {
    const full = `${prometheusName(instrument)}${type === "counter" ? "_total" : ""}`;
    const own = readings.filter((reading) => reading.name === name);
    return [...head(full, type, instrument), ...own.map(({ labels, value }) => line(full, labels, value))];
  });
}

function durationLines(instrument: Instrument, series: ReadonlyMap<Labels, Histogram>): readonly string[] {
  const name = prometheusName(instrument);
  const lines = [...series].flatMap(([labels, { counts, sum }]) => {
    let total = 0;
    const buckets = counts.map((count, i) => {
      total += count;
      return line(`${name}_bucket`, { ...labels, le: String(BUCKETS[i] ?? "+Inf") }, total);
    });
    return [...buckets, line(`${name}_sum`, labels, sum), line(`${name}_count`, labels, total)];
  });
  return [...head(name, "histogram", instrument), ...lines];
}

function head(name: string, type: string, { about }: Instrument): readonly string[] {
  return [`# HELP ${name} ${about}`, `# TYPE ${name} ${type}`];
}

function line(name: string, labels: Labels, value: number): string {
  const pairs = Object.entries(labels).map(
    ([label, text]) => `${label.replaceAll(".", "_")}="${escaped(text)}"`,
  );
  return `${name}${pairs.length === 0 ? "" : `{${pairs.join(",")}}`} ${value}`;
}

function escaped(text: string): string {
  return text.replaceAll("\\", "\\\\").replaceAll('"', '\\"').replaceAll("\n", "\\n");
}
