import { context, SpanStatusCode, trace, type SpanOptions, type Tracer } from "@opentelemetry/api";
import { AsyncLocalStorageContextManager } from "@opentelemetry/context-async-hooks";
import {
  BasicTracerProvider,
  InMemorySpanExporter,
  SimpleSpanProcessor,
  type ReadableSpan,
} from "@opentelemetry/sdk-trace-base";
import { afterAll, beforeAll, expect, test } from "vitest";
import { instrumentLocker } from "../../../../src/integrations/opentelemetry.js";
import { traceWith } from "../../../../src/integrations/telemetry/trace-with.js";
import { createStage, startedClient, startedStage, type Client } from "../../core/locker/stage.js";
import { tryWithDetails } from "../../../support/try-with-details.js";

beforeAll(() => {
  context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
});
afterAll(() => context.disable());

function traced({ locker }: Client): {
  readonly provider: BasicTracerProvider;
  readonly spans: InMemorySpanExporter;
} {
  const spans = new InMemorySpanExporter();
  const provider = new BasicTracerProvider({ spanProcessors: [new SimpleSpanProcessor(spans)] });
  instrumentLocker(locker, { tracerProvider: provider });
  return { provider, spans };
}

function brief({ name, attributes, status }: ReadableSpan): object {
  return { name, key: attributes["dlock.key"], why: attributes["error.type"], status: status.code };
}

const OK = SpanStatusCode.UNSET;
const ERROR = SpanStatusCode.ERROR;

test("a lock is a span to get it and a span to hold it, below the caller's span", async () => {
  const { stage, ...client } = await startedStage();
  const { provider, spans } = traced(client);
  const request = provider.getTracer("test").startSpan("request");
  await context.with(trace.setSpan(context.active(), request), () =>
    stage.wait(client.locker.withLock("a", () => undefined)),
  );
  const finished = spans.getFinishedSpans();
  expect(finished.map(brief)).toEqual([
    { name: "dlock.acquire", key: "a", why: undefined, status: OK },
    { name: "dlock.hold", key: "a", why: undefined, status: OK },
  ]);
  for (const span of finished) {
    expect(span.parentSpanContext?.spanId).toBe(request.spanContext().spanId);
  }
});

test("the span of an acquire is as long as its wait", async () => {
  const stage = createStage();
  const [holder, client] = [await startedClient(stage), await startedClient(stage)];
  const { spans } = traced(client);
  await stage.wait(holder.locker.acquire("a", { ttlMs: 60_000, keepAlive: false }));
  await stage.error(client.locker.acquire("a", { waitMs: 1_500 }));
  const [span] = spans.getFinishedSpans();
  expect((span?.duration[0] ?? 0) + (span?.duration[1] ?? 0) / 1e9).toBeCloseTo(1.5, 1);
});

test("a span records why a lock was refused, and what ended a lease", async () => {
  const { stage, ...client } = await startedStage();
  const { spans } = traced(client);
  await stage.wait(client.locker.acquire("a"));
  await stage.wait(tryWithDetails(client.locker, "a"));
  for (const link of client.links) link.kill();
  await stage.time.advance(2_000);
  await stage.wait(tryWithDetails(client.locker, "a"));
  expect(spans.getFinishedSpans().map(brief)).toEqual([
    { name: "dlock.acquire", key: "a", why: undefined, status: OK },
    { name: "dlock.acquire", key: "a", why: "LOCK_HELD", status: OK },
    { name: "dlock.hold", key: "a", why: "expired", status: ERROR },
    { name: "dlock.acquire", key: "a", why: "NO_QUORUM", status: ERROR },
  ]);
});

test("a lease is no longer tracked once it ends, and stopping ends the remaining spans", async () => {
  const { stage, locker } = await startedStage();
  const ended: string[] = [];
  const tracer = {
    startSpan: (name: string, { attributes }: SpanOptions) => ({
      isRecording: () => true,
      end: () => ended.push(`${name} ${String(attributes?.["dlock.key"])}`),
    }),
  } as unknown as Tracer;
  const stop = traceWith(tracer, [locker]);
  await stage.wait(locker.withLock("a", () => undefined));
  await stage.wait(locker.acquire("b"));
  ended.length = 0;
  stop();
  expect(ended).toEqual(["dlock.hold b"]);
});
