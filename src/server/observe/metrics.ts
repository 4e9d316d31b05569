import type { Metric, Registry } from 'prom-client';
import type { TokenUsage, UsageCounts } from '#protocol/commands';
import { type RequestMetrics, requestBoundsSeconds } from './metrics-requests.ts';

export interface Sample {
  readonly value: number;
  readonly labels?: Readonly<Record<string, string | number>>;
  /** The sample's name, if it differs from the family's name, as it does for a histogram's series. */
  readonly metricName?: string;
}

/** All samples with one name. */
export interface Family {
  readonly name: string;
  readonly help: string;
  readonly type: 'counter' | 'gauge' | 'histogram';
  readonly values: readonly Sample[];
}

/** A histogram as the other packages report it. `counts` is cumulative and has no `+Inf` bucket. */
export interface CumulativeHistogram {
  readonly boundsSeconds: readonly number[];
  readonly counts: readonly number[];
  readonly count: number;
  readonly sumSeconds: number;
}

export function counter(name: string, help: string, ...values: (number | Sample)[]): Family {
  return { name, help, type: 'counter', values: values.map(toSample) };
}

export function gauge(name: string, help: string, ...values: (number | Sample)[]): Family {
  return { name, help, type: 'gauge', values: values.map(toSample) };
}

/** Expands a histogram into its Prometheus series. The `le` label is a bucket's inclusive upper bound. */
export function histogramSamples(
  name: string,
  histogram: CumulativeHistogram,
  labels: Readonly<Record<string, string>> = {},
): Sample[] {
  const { boundsSeconds, counts, count, sumSeconds } = histogram;
  const metricName = `${name}_bucket`;
  return [
    ...boundsSeconds.map((le, i) => ({ metricName, labels: { ...labels, le }, value: counts[i]! })),
    { metricName, labels: { ...labels, le: '+Inf' }, value: count },
    { metricName: `${name}_sum`, labels, value: sumSeconds },
    { metricName: `${name}_count`, labels, value: count },
  ];
}

function toSample(value: number | Sample): Sample {
  return typeof value === 'number' ? { value } : value;
}

/** The metrics of client requests. */
export function requestFamilies(requests: RequestMetrics): Family[] {
  const name = 'dcache_request_duration_seconds';
  const durations = requests.series.flatMap(({ protocol, verb, counts, count, sumSeconds }) => {
    let total = 0;
    const cumulative = requestBoundsSeconds.map((_, i) => {
      total += counts[i]!;
      return total;
    });
    const histogram = { boundsSeconds: requestBoundsSeconds, counts: cumulative, count, sumSeconds };
    return histogramSamples(name, histogram, { protocol, verb });
  });
  return [
    {
      name,
      help: 'Time from receiving the request headers to responding, by protocol and verb. Excludes time in socket buffers.',
      type: 'histogram',
      values: durations,
    },
    counter(
      'dcache_request_errors_total',
      'Failed requests, by protocol and error code. A miss is not an error.',
      ...[...requests.errors()].map(({ protocol, code, count }) => ({ labels: { protocol, code }, value: count })),
    ),
    counter('dcache_read_hits_total', 'Key lookups that found a value.', requests.hits),
    counter('dcache_read_misses_total', 'Key lookups that found no value.', requests.misses),
    counter(
      'dcache_subscribers_disconnected_total',
      'Subscribers disconnected because their node missed messages (gap) or they read too slowly (slow).',
      ...Object.entries(requests.disconnectedSubscribers).map(([reason, value]) => ({ labels: { reason }, value })),
    ),
    counter(
      'dcache_accelerated_reads_total',
      'Reads by clients passed to accelerate(), by the thread that served them.',
      ...Object.entries(requests.accelerated).map(([by, value]) => ({ labels: { by }, value })),
    ),
  ];
}

/** The metrics for each token name. Unused tokens are included, so that a query can find them. */
export function tokenFamilies(tokens: readonly TokenUsage[]): Family[] {
  const counterOf = (name: string, help: string, field: keyof UsageCounts): Family =>
    counter(name, help, ...tokens.map((token) => ({ labels: { token: token.name }, value: Math.round(token[field]) })));
  return [
    counterOf('dcache_token_requests_total', 'Requests, by token name.', 'requests'),
    counterOf('dcache_token_errors_total', 'Failed requests, by token name.', 'errors'),
    counterOf('dcache_token_hits_total', 'Key lookups that found a value, by token name.', 'hits'),
    counterOf('dcache_token_misses_total', 'Key lookups that found no value, by token name.', 'misses'),
    counterOf('dcache_token_received_bytes_total', 'Bytes received from clients, by token name.', 'receivedBytes'),
    counterOf('dcache_token_sent_bytes_total', 'Bytes sent to clients, by token name.', 'sentBytes'),
  ];
}

/**
 * Metrics of the process: memory, CPU time, event loop and garbage collection. Several servers in one process share
 * them.
 */
let processRegistry: Registry | undefined;

/**
 * Renders metrics in the Prometheus text format, version 0.0.4. If several servers share a process, each includes the
 * process metrics. Loads `prom-client` on the first call. Its successor, `@prometheus-io/client`, is not used, because it
 * always runs a timer ten times a second.
 */
export async function metricsText(families: readonly Family[]): Promise<string> {
  const { default: library } = await import('prom-client');
  const { collectDefaultMetrics, Registry } = library;
  if (!processRegistry) {
    processRegistry = new Registry();
    collectDefaultMetrics({ register: processRegistry });
  }
  const registry = new Registry();
  for (const family of families) {
    // The values are already aggregated, so register a plain object. The library's metric classes would need a label
    // map for each observation.
    const metric = { ...family, aggregator: 'sum', get: async () => family, reset: () => {} };
    registry.registerMetric(metric as unknown as Metric);
  }
  return `${await registry.metrics()}${await processRegistry.metrics()}`;
}

export const metricsContentType = 'text/plain; version=0.0.4; charset=utf-8';
