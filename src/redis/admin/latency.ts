import { RespError, RespMap, type RespReply, RespVerbatim } from '#protocol/commands';
import type { Arguments, RespClient, RespServer } from '../command/command.ts';
import type { Definition } from '../command/define.ts';
import { readOnlySubcommands } from '../command/permissions.ts';
import { keywordOf, textOf } from '../syntax/arguments.ts';

/** The only event that is measured: a request of any protocol that took at least `--slow-request`. */
const slowRequestEvent = 'command';

/** Returns the worst latency for each second with slow requests in the last ten minutes, oldest first. */
function history({ metrics: { slow } }: RespServer): readonly (readonly [second: number, ms: number])[] {
  // A threshold of 0 disables latency monitoring.
  if (slow.thresholdMs === 0) return [];
  const slowest = new Map<number, number>();
  for (const { atMs, ms } of slow.slowest()) {
    const second = Math.floor(atMs / 1_000);
    if (ms >= slow.thresholdMs) slowest.set(second, Math.max(slowest.get(second) ?? 0, Math.round(ms)));
  }
  return [...slowest].sort(([a], [b]) => a - b);
}

/** Returns latency histograms for the named commands, or all commands. As in Redis, counts are cumulative. */
function histogram(names: Arguments, { accounting }: RespServer): RespReply {
  const requestedNames = new Set(names.map((name) => textOf(name).toLowerCase()));
  return new RespMap(
    accounting.calls
      .filter(({ verb }) => requestedNames.size === 0 || requestedNames.has(verb))
      .map(({ verb, count, counts }) => {
        let sum = 0;
        const rows = accounting.boundsSeconds.map((seconds, at) => {
          sum += counts[at]!;
          return [Math.round(seconds * 1_000_000), sum] as const;
        });
        const nonEmptyBuckets = rows.filter((_, at) => counts[at]! > 0);
        return [
          verb,
          new RespMap([
            ['calls', count],
            ['histogram_usec', new RespMap(nonEmptyBuckets)],
          ]),
        ];
      }),
  );
}

/** Returns each command's p50, p99 and p99.9 latency, rounded to histogram bucket bounds. */
export function percentiles({ accounting }: Pick<RespServer, 'accounting'>): Readonly<Record<string, string>> {
  return Object.fromEntries(
    accounting.calls.map(({ verb, count, counts }) => {
      const percentile = (quantile: number): string => {
        let sum = 0;
        const at = counts.findIndex((bucketCount) => {
          sum += bucketCount;
          return sum >= quantile * count;
        });
        const seconds = accounting.boundsSeconds[at] ?? accounting.boundsSeconds.at(-1)!;
        return (seconds * 1_000_000).toFixed(3);
      };
      return [
        `latency_percentiles_usec_${verb}`,
        `p50=${percentile(0.5)},p99=${percentile(0.99)},p99.9=${percentile(0.999)}`,
      ];
    }),
  );
}

function doctorReport({ metrics: { slow } }: RespServer, sampleCount: number): string {
  if (slow.thresholdMs === 0)
    return 'Slow requests are not recorded. To record them, start the node with --slow-request=100ms.\n';
  const condition = `in the last ten minutes took at least ${slow.thresholdMs} ms`;
  const [slowest] = slow.slowest();
  if (!slowest || sampleCount === 0) return `No request ${condition}.\n`;
  const { verb, key, ms } = slowest;
  const request = `${verb.toUpperCase()} ${key}`.trim();
  return `Some requests ${condition}. The slowest was ${request} at ${Math.round(ms)} ms. Use SLOWLOG GET to see the others.\n`;
}

function runLatency(args: Arguments, { server }: RespClient): RespReply {
  const samples = history(server);
  const event = args[2] && textOf(args[2]).toLowerCase();
  switch (keywordOf(args[1])) {
    case 'LATEST': {
      const [second, ms] = samples.at(-1) ?? [];
      if (ms === undefined) return [];
      const maxMs = Math.max(...samples.map(([, sampleMs]) => sampleMs));
      return [[slowRequestEvent, second, ms, maxMs]];
    }
    case 'HISTORY':
      return event === slowRequestEvent ? samples : [];
    case 'HISTOGRAM':
      return histogram(args.slice(2), server);
    case 'RESET': {
      const isSelected =
        args.length === 2 || args.slice(2).some((arg) => textOf(arg).toLowerCase() === slowRequestEvent);
      if (isSelected) server.metrics.slow.clear();
      return Number(isSelected && samples.length > 0);
    }
    case 'DOCTOR':
      return new RespVerbatim(doctorReport(server, samples.length));
    default:
      // GRAPH is the only remaining subcommand.
      throw new RespError('ERR latency graphs are not supported; use LATENCY HISTORY');
  }
}

const statisticsPermission = readOnlySubcommands('GRAPH', 'HELP', 'HISTOGRAM', 'HISTORY', 'LATEST');

export const latencyCommand: Definition = {
  syntax: 'latency',
  subcommands: {
    doctor: '',
    graph: 'event',
    histogram: '[command ...]',
    history: 'event',
    latest: '',
    reset: '[event ...]',
  },
  summary: 'Returns request latency statistics.',
  // DOCTOR names the slowest request and its key.
  permission: (args) => (keywordOf(args[1]) === 'DOCTOR' ? 'inspect' : statisticsPermission(args)),
  session: runLatency,
};
