import { createHistogram, type RecordableHistogram } from 'node:perf_hooks';
import type { ReadLevel } from '#protocol';
import type { Client } from '../client.ts';
import { ClientError } from '../errors/errors.ts';

const ttlPerMillionKeysMs = 600_000;

export interface BenchOptions {
  readonly durationMs: number;
  /** Number of concurrent operations. */
  readonly clients: number;
  readonly keys: number;
  readonly valueBytes: number;
  readonly readPercent: number;
  readonly level: ReadLevel | undefined;
  /** Ends the benchmark early, with the results so far. */
  readonly signal?: AbortSignal | undefined;
}

/** The throughput and latency of reads or writes. Latencies are in microseconds, from the call to its response. */
interface BenchStats {
  readonly operations: number;
  readonly operationsPerSecond: number;
  readonly p50Us: number;
  readonly p99Us: number;
  readonly maxUs: number;
}

export interface BenchResult {
  readonly seconds: number;
  readonly reads: BenchStats;
  readonly writes: BenchStats;
  /** Number of reads that found no value. */
  readonly misses: number;
  /** Number of failed operations by error code. */
  readonly errors: Readonly<Record<string, number>>;
  /** Upper bound on the number of keys that the benchmark leaves behind. */
  readonly keys: number;
  /** The TTL of those keys, measured from their last write. */
  readonly ttlMs: number;
}

/**
 * Runs a closed-loop benchmark: each of the `clients` workers waits for a response before sending its next request.
 * Every key is written once before measurement starts, and expires `ttlMs` after its last write.
 */
export async function bench(
  client: Client,
  options: BenchOptions,
  onProgress: (fraction: number, text: string) => void,
): Promise<BenchResult> {
  const { durationMs, clients, keys, readPercent, level, signal } = options;
  const value = new Uint8Array(options.valueBytes).fill('x'.charCodeAt(0));
  // Long enough for all keys to exist at the same time, even if writing them is slow.
  const ttlMs = durationMs + ttlPerMillionKeysMs * Math.ceil(keys / 1_000_000);
  const set = (key: number) => client.set(`dcache-bench-${key}`, value, { ttlMs, signal });
  let keysWritten = 0;
  await runConcurrently(clients, async () => {
    while (keysWritten < keys && !signal?.aborted) {
      const key = keysWritten++;
      await set(key).catch((error) => {
        if (!signal?.aborted) throw error;
      });
      onProgress(keysWritten / keys, `wrote ${keysWritten} of ${keys} keys`);
    }
  });
  const reads = createHistogram();
  const writes = createHistogram();
  const errors: Record<string, number> = {};
  let misses = 0;
  const startMs = performance.now();
  const endMs = startMs + durationMs;
  await runConcurrently(clients, async () => {
    for (;;) {
      const nowMs = performance.now();
      if (nowMs >= endMs || signal?.aborted) return;
      onProgress((nowMs - startMs) / durationMs, `${reads.count + writes.count} operations`);
      const key = Math.floor(Math.random() * keys);
      const isRead = Math.random() * 100 < readPercent;
      try {
        if (!isRead) await set(key);
        else if ((await client.get(`dcache-bench-${key}`, { level, signal })) === undefined) misses++;
        recordLatency(isRead ? reads : writes, performance.now() - nowMs);
      } catch (error) {
        if (!(error instanceof ClientError)) throw error;
        if (signal?.aborted) return;
        errors[error.code] = (errors[error.code] ?? 0) + 1;
      }
    }
  });
  const seconds = (performance.now() - startMs) / 1_000;
  return { seconds, reads: summarize(reads, seconds), writes: summarize(writes, seconds), misses, errors, keys, ttlMs };
}

/** Formats the result as human-readable text. */
export function formatBench(result: BenchResult): string[] {
  const row = (name: string, stats: BenchStats): string =>
    [
      name.padEnd(7),
      String(Math.round(stats.operationsPerSecond)).padStart(10),
      ...[stats.p50Us, stats.p99Us, stats.maxUs].map((us) => (us / 1_000).toFixed(2).padStart(9)),
    ].join(' ');
  const lines = [
    `${''.padEnd(7)} ${'ops/s'.padStart(10)} ${'p50 ms'.padStart(9)} ${'p99 ms'.padStart(9)} ${'max ms'.padStart(9)}`,
  ];
  if (result.reads.operations + result.writes.operations === 0) lines.push('nothing was measured');
  if (result.reads.operations > 0) lines.push(row('reads', result.reads));
  if (result.writes.operations > 0) lines.push(row('writes', result.writes));
  if (result.misses > 0)
    lines.push(`${formatCount(result.misses, 'read')} found no value; the cache may be evicting keys`);
  for (const [code, count] of Object.entries(result.errors))
    lines.push(`${formatCount(count, 'operation')} failed: ${code}`);
  lines.push(
    `the benchmark keys, dcache-bench-0 to dcache-bench-${result.keys - 1}, expire within ${Math.ceil(result.ttlMs / 60_000)} minutes`,
  );
  return lines;
}

function formatCount(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`;
}

function summarize(histogram: RecordableHistogram, seconds: number): BenchStats {
  const isEmpty = histogram.count === 0;
  return {
    operations: histogram.count,
    operationsPerSecond: histogram.count / seconds,
    p50Us: isEmpty ? 0 : histogram.percentile(50),
    p99Us: isEmpty ? 0 : histogram.percentile(99),
    maxUs: isEmpty ? 0 : histogram.max,
  };
}

/** Records a latency in microseconds. The histogram accepts only positive integers. */
function recordLatency(histogram: RecordableHistogram, ms: number): void {
  histogram.record(Math.max(1, Math.round(ms * 1_000)));
}

async function runConcurrently(count: number, run: () => Promise<void>): Promise<void> {
  await Promise.all(Array.from({ length: count }, run));
}
