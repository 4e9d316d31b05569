import { type Activity, addUsage, type CallerUsage, type TokenUsage, type UsageCounts } from '#protocol';
import type { Client } from '../client.ts';
import { alignColumns, escapeLine, formatBytes } from '../output/format.ts';

/** The number of callers in the text output. */
const maxShownCallers = 20;

export interface ClusterActivity extends Activity {
  readonly slowest: readonly (Activity['slowest'][number] & { readonly node: string })[];
  /** The members whose activity is missing, each with the reason. */
  readonly missing: readonly string[];
}

/** Adds up the activity of all members. Rejects only if no member responds. */
export async function fetchActivity(client: Client, signal: AbortSignal): Promise<ClusterActivity> {
  const servers = (await client.servers({ signal })).filter(({ rpcAddr }) => rpcAddr !== '');
  // A node may hide the addresses of the members, or not know any.
  const targets = servers.length > 0 ? servers : [{ id: '-', rpcAddr: undefined }];
  const results = await Promise.allSettled(targets.map(({ rpcAddr }) => client.admin.activity(rpcAddr, { signal })));
  const nodes = results.flatMap((result, at) =>
    result.status === 'fulfilled' ? { ...result.value, id: targets[at]!.id } : [],
  );
  if (nodes.length === 0) throw (results[0] as PromiseRejectedResult).reason;
  const lastUsedMs = (name: string): number =>
    Math.max(...nodes.map(({ tokens }) => tokens.find((token) => token.name === name)?.lastUsedMs ?? 0));
  return {
    tokens: sumBy(
      nodes.flatMap(({ tokens }) => tokens),
      ({ name }) => name,
    ).map((token) => ({ ...token, lastUsedMs: lastUsedMs(token.name) })),
    callers: sumBy(
      nodes.flatMap(({ callers }) => callers),
      ({ token, protocol, host }) => `${token} ${protocol} ${host}`,
    ),
    slowest: nodes
      .flatMap(({ slowest, id }) => slowest.map((request) => ({ ...request, node: id })))
      .sort((a, b) => b.ms - a.ms),
    missing: results.flatMap((result, at) =>
      result.status === 'rejected' ? `${targets[at]!.id} (${(result.reason as Error).message})` : [],
    ),
  };
}

/** Merges the rows that have the same key, and returns the busiest first. */
function sumBy<Row extends UsageCounts>(rows: readonly Row[], keyOf: (row: Row) => string): Row[] {
  const sums = new Map<string, Row>();
  for (const row of rows) {
    const sum = sums.get(keyOf(row));
    if (sum) addUsage(sum, row);
    else sums.set(keyOf(row), { ...row });
  }
  return [...sums.values()].sort((a, b) => b.requests - a.requests);
}

const countTitles = ['requests', 'errors', 'hit ratio', 'received', 'sent'];

function countCells({ requests, errors, hits, misses, receivedBytes, sentBytes }: UsageCounts): string[] {
  const ratio = hits + misses === 0 ? '-' : `${(Math.floor((1_000 * hits) / (hits + misses)) / 10).toFixed(1)}%`;
  return [String(requests), String(errors), ratio, formatBytes(receivedBytes), formatBytes(sentBytes)];
}

const formatTime = (ms: number): string => new Date(ms).toISOString().replace(/\.\d+Z$/, 'Z');

export function formatCallers({ tokens, callers }: Activity): string[] {
  const tokenRow = (token: TokenUsage): string[] => [
    ...[token.name, token.role || '-', token.prefix || '-'],
    ...(token.databases.length > 0 ? [token.databases.join(), formatBytes(token.liveBytes)] : ['-', '-']),
    ...countCells(token),
    token.lastUsedMs === 0 ? 'unused' : formatTime(token.lastUsedMs),
  ];
  const callerRow = (caller: CallerUsage): string[] => [
    caller.host,
    caller.token,
    caller.protocol,
    ...countCells(caller),
  ];
  return [
    ...alignColumns([
      ['token', 'role', 'prefix', 'db', 'memory', ...countTitles, 'last used'],
      ...tokens.map(tokenRow),
    ]),
    '',
    ...alignColumns([
      ['address', 'token', 'protocol', ...countTitles],
      ...callers.slice(0, maxShownCallers).map(callerRow),
    ]),
  ].map(escapeLine);
}

export function formatSlowest({ slowest }: ClusterActivity): string[] {
  const rows = slowest.map(({ atMs, node, ms, cause, address, token, bytes, protocol, verb, key, error }) => [
    ...[formatTime(atMs), node, ms.toFixed(1), cause, address, token, formatBytes(bytes)],
    `${protocol} ${verb} ${key}${error ? ` (${error})` : ''}`,
  ]);
  return alignColumns([['time', 'node', 'ms', 'cause', 'address', 'token', 'size', 'request'], ...rows]).map(
    escapeLine,
  );
}
