import { DcacheError, type ErrorCode, RespError, toDcacheError, type Usage } from '#protocol/commands';
import type { Metrics, Series } from '../node/metrics.ts';
import type { Arguments, CommandSpec } from '../syntax/command-spec.ts';
import { isInspection } from '../syntax/inspection.ts';
import { firstKey, keysIn } from '../syntax/key-places.ts';
import { UnknownSubcommandError } from '../syntax/subcommands.ts';
import type { GetFastPath } from './get-fast-path.ts';
import { UnknownCommandError } from './unknown-commands.ts';

/** Maps Redis error prefixes to dcache error codes. Any other prefix counts as an invalid request. */
const codeByPrefix: Readonly<Record<string, ErrorCode>> = {
  NOAUTH: 'unauthenticated',
  WRONGPASS: 'unauthenticated',
  NOPERM: 'forbidden',
  OOM: 'full',
  MISCONF: 'disk-full',
};

/**
 * Clients trigger these errors deliberately to probe the server, so the metrics ignore them. INFO still counts them.
 */
const probeReplies = /^(NOSCRIPT|BUSYGROUP|NOPROTO|MOVED) /i;
/** Subcommands that client libraries try when they connect, and whose rejection they expect. */
const probedSubcommands: ReadonlySet<string> = new Set(['maint_notifications', 'capa']);

/** Maximum number of distinct error prefixes to count. */
const maxErrorPrefixes = 128;

/** Call statistics for one command. */
type CallStats = Pick<Metrics['series'][number], 'verb' | 'count' | 'sumSeconds' | 'counts'>;

/** Counts commands, errors and key accesses in the metrics that all protocols share, and reports them for INFO. */
export class Accounting {
  readonly #metrics: Metrics;
  readonly #seriesByCommand = new Map<CommandSpec, Series>();
  #fastGetSeries: Series | undefined;
  /** Error reply counts by prefix, for INFO. */
  readonly errors: Map<string, number> = new Map();
  /** The call counts at the last CONFIG RESETSTAT. They are subtracted, because the metrics are never reset. */
  readonly #baseline = new Map<string, CallStats>();

  constructor(metrics: Metrics) {
    this.#metrics = metrics;
  }

  /** The upper bounds of the histogram buckets in `CallStats.counts`, in seconds. */
  get boundsSeconds(): readonly number[] {
    return this.#metrics.boundsSeconds;
  }

  /** Per-command call statistics since startup or the last CONFIG RESETSTAT. */
  get calls(): readonly CallStats[] {
    return this.#metrics.series
      .filter(({ protocol }) => protocol === 'resp')
      .map((series) => {
        const { verb, count, sumSeconds, counts } = series;
        const baseline = this.#baseline.get(verb);
        if (!baseline) return series;
        return {
          verb,
          count: count - baseline.count,
          sumSeconds: sumSeconds - baseline.sumSeconds,
          counts: counts.map((bucketCount, at) => bucketCount - baseline.counts[at]!),
        };
      })
      .filter(({ count }) => count > 0);
  }

  /** Implements CONFIG RESETSTAT. */
  reset(): void {
    this.errors.clear();
    for (const { protocol, verb, count, sumSeconds, counts } of this.#metrics.series)
      if (protocol === 'resp') this.#baseline.set(verb, { verb, count, sumSeconds, counts: counts.slice() });
  }

  /**
   * Records a finished command and its error, if any. Times come from `performance.now()`, and `endMs` defaults to now.
   * The slow log measures from `turnMs`, when earlier commands had finished, if that is later than `startMs`.
   */
  recordCommand(
    usage: Usage,
    command: CommandSpec,
    args: Arguments,
    startMs: number,
    thrown?: unknown,
    endMs?: number,
    turnMs: number = startMs,
  ): void {
    let series = this.#seriesByCommand.get(command);
    if (!series) {
      series = this.#metrics.seriesFor('resp', command.name);
      this.#seriesByCommand.set(command, series);
    }
    const key = firstKey(command, args);
    const error = thrown === undefined || isProbeReply(thrown) ? undefined : toMetricsError(thrown);
    this.#metrics.recordRequest(
      series,
      startMs,
      { id: this.#metrics.nextId(), key, error, turnMs, usage, args },
      endMs,
    );
  }

  /** Counts key accesses for OBJECT FREQ. The keys must include their database prefix. */
  countKeyAccesses(command: CommandSpec, args: Arguments): void {
    const { frequencies } = this.#metrics;
    if (frequencies.isOn && !isInspection(command.name))
      for (const key of keysIn(command, args) ?? []) frequencies.add(key);
  }

  /** Records a run of fast-path GETs that began at `startMs`. */
  countGets(usage: Usage, { count, hits, key }: GetFastPath, startMs: number): void {
    usage.counts.hits += hits;
    usage.counts.misses += count - hits;
    this.#metrics.hits += hits;
    this.#metrics.misses += count - hits;
    this.#fastGetSeries ??= this.#metrics.seriesFor('resp', 'get');
    this.#metrics.recordBatch(this.#fastGetSeries, startMs, count, key, usage);
  }

  /** Counts an error reply by its prefix. The number of prefixes is capped, because scripts can invent them. */
  countErrorReply({ message }: RespError): void {
    this.#metrics.noteError('resp', message);
    // The prefix ends before any character that INFO uses as a separator.
    const prefix = /^[^\s:=,]{1,32}/.exec(message)?.[0] ?? 'ERR';
    if (this.errors.has(prefix) || this.errors.size < maxErrorPrefixes)
      this.errors.set(prefix, (this.errors.get(prefix) ?? 0) + 1);
  }

  /** Records a command that was rejected before it started. */
  countRejection(usage: Usage, thrown: unknown): void {
    if (!(thrown instanceof UnknownCommandError) && !isProbeReply(thrown))
      this.#metrics.failed('resp', toMetricsError(thrown).code, usage);
  }
}

function isProbeReply(thrown: unknown): boolean {
  if (thrown instanceof UnknownSubcommandError) return probedSubcommands.has(thrown.subcommand);
  return thrown instanceof RespError && probeReplies.test(thrown.message);
}

function toMetricsError(thrown: unknown): DcacheError {
  if (!(thrown instanceof RespError)) return toDcacheError(thrown);
  // Take the first word. For an aborted transaction, take the first word of the cause.
  const prefix = /^(?:EXECABORT [^:]*: )?(\w*)/.exec(thrown.message)![1]!;
  return new DcacheError(codeByPrefix[prefix] ?? 'bad-argument', thrown.message);
}
