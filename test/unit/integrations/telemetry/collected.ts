/** The measurements of both exporters in one form: series of Prometheus, with their values. */
import {
  AggregationTemporality,
  DataPointType,
  MeterProvider,
  MetricReader,
  type MetricData,
} from "@opentelemetry/sdk-metrics";

export type Series = Readonly<Record<string, number>>;

/** Reads a page. */
export function seriesOf(page: string): Series {
  const lines = page.split("\n").filter((line) => line !== "" && !line.startsWith("#"));
  return Object.fromEntries(
    lines.map((line) => [line.slice(0, line.lastIndexOf(" ")), Number(line.slice(line.lastIndexOf(" ")))]),
  );
}

class ManualReader extends MetricReader {
  protected override async onForceFlush(): Promise<void> {}
  protected override async onShutdown(): Promise<void> {}
}

/** An SDK that is asked for its measurements, under the names that they get on their way to Prometheus. */
export function createSdk(): { readonly provider: MeterProvider; collect(): Promise<Series> } {
  const reader = new ManualReader({
    aggregationTemporalitySelector: () => AggregationTemporality.CUMULATIVE,
  });
  const provider = new MeterProvider({ readers: [reader] });
  return {
    provider,
    async collect() {
      const { resourceMetrics, errors } = await reader.collect();
      if (errors.length > 0) throw new AggregateError(errors);
      const all = resourceMetrics.scopeMetrics.flatMap(({ metrics }) => metrics);
      return Object.fromEntries(all.flatMap(seriesOfMetric));
    },
  };
}

function seriesOfMetric(metric: MetricData): readonly (readonly [string, number])[] {
  const { name, unit } = metric.descriptor;
  const full = `${name.replaceAll(".", "_")}${unit === "s" ? "_seconds" : ""}`;
  const series = (suffix: string, labels: object): string => {
    const pairs = Object.entries(labels).map(([key, value]) => `${key.replaceAll(".", "_")}="${value}"`);
    return `${full}${suffix}${pairs.length === 0 ? "" : `{${pairs.join(",")}}`}`;
  };
  if (metric.dataPointType === DataPointType.HISTOGRAM) {
    return metric.dataPoints.flatMap(({ attributes, value }) => {
      let total = 0;
      const buckets = value.buckets.counts.map((count, i) => {
        total += count;
        const le = value.buckets.boundaries[i] ?? "+Inf";
        return [series("_bucket", { ...attributes, le }), total] as const;
      });
      const sum = [series("_sum", attributes), value.sum ?? 0] as const;
      return [...buckets, sum, [series("_count", attributes), value.count] as const];
    });
  }
  if (metric.dataPointType === DataPointType.EXPONENTIAL_HISTOGRAM) throw new Error(`${name} has no buckets`);
  const suffix = metric.dataPointType === DataPointType.SUM && metric.isMonotonic ? "_total" : "";
  return metric.dataPoints.map(({ attributes, value }) => [series(suffix, attributes), value]);
}
