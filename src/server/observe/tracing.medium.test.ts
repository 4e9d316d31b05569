import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import {
  INVALID_SPAN_CONTEXT,
  type Span,
  type SpanOptions,
  SpanStatusCode,
  type TracerProvider,
  trace,
} from '@opentelemetry/api';
import { silentLogger } from '#base';
import { DcacheError } from '#protocol';
import { HandClock } from '#testing';
import { RequestMetrics } from './metrics-requests.ts';
import { SlowLog } from './slow-log.ts';
import { Tracing } from './tracing.ts';

afterEach(() => trace.disable());

interface Told {
  readonly name: string;
  readonly options: SpanOptions | undefined;
  status?: number;
  endMs?: number;
}

/** A provider that records the spans. */
function provider(told: Told[]): TracerProvider {
  const startSpan = (name: string, options?: SpanOptions): Span => {
    const one: Told = { name, options };
    told.push(one);
    const span: Span = Object.assign(trace.wrapSpanContext(INVALID_SPAN_CONTEXT), {
      setAttribute: () => span,
      setStatus: ({ code }: { code: number }) => {
        one.status = code;
        return span;
      },
      end: (endMs: number) => {
        one.endMs = endMs;
      },
    });
    return span;
  };
  return { getTracer: () => ({ startSpan, startActiveSpan: () => assert.fail('a span was made active') }) };
}

async function traced(): Promise<RequestMetrics> {
  const tracing = new Tracing();
  await tracing.load();
  return new RequestMetrics(new SlowLog(0, new HandClock(), silentLogger), { tracing });
}

test('without a provider there are no spans, and a provider that is registered later receives them', async () => {
  const metrics = await traced();
  const series = metrics.seriesFor('http', 'get');
  metrics.recordRequest(series, performance.now());
  const told: Told[] = [];
  trace.setGlobalTracerProvider(provider(told));
  assert.deepEqual([...told], []);
  metrics.recordRequest(series, performance.now() - 50, { headers: {} });
  assert.equal(told.length, 1);
  assert.equal(told[0]!.name, 'http get');
  assert.ok(told[0]!.endMs! - Number(told[0]!.options?.startTime) >= 50, 'it has the times of the request');
  assert.equal(told[0]!.status, undefined);
});

test('a failed request gives a span with an error, and gRPC metadata is read like headers', async () => {
  const metrics = await traced();
  const told: Told[] = [];
  trace.setGlobalTracerProvider(provider(told));
  const headers = { getMap: () => ({ traceparent: '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01' }) };
  metrics.recordRequest(metrics.seriesFor('grpc', 'set'), performance.now(), {
    headers,
    error: new DcacheError('busy', 'later'),
  });
  assert.deepEqual(
    told.map(({ name, status }) => [name, status]),
    [['grpc set', SpanStatusCode.ERROR]],
  );
});

test('a provider that an earlier version of the package has registered receives the spans', async () => {
  const metrics = await traced();
  const told: Told[] = [];
  trace.setGlobalTracerProvider(provider(told));
  const shared = globalThis as { [name: symbol]: { version: string } };
  const name = Symbol.for('opentelemetry.js.api.1');
  const own = shared[name]!;
  shared[name] = { ...own, version: '1.0.0' };
  try {
    metrics.recordRequest(metrics.seriesFor('http', 'get'), performance.now(), { headers: {} });
  } finally {
    shared[name] = own;
  }
  assert.equal(told.length, 1);
});
