import { setTimeout as delay } from 'node:timers/promises';
import { formatAddress } from '@dcache/base';
import { ClientError } from '../../errors/errors.js';
import { type Info, parseInfo } from '../../redis/wire.js';
import type { Report } from '../report/report.js';
import type { Source } from './source.js';

/* Checks for importing from a replica, which is up to date only while the link to its primary is working. */

/** A link that is silent for this long counts as broken. By default, a primary pings its replicas every ten seconds. */
const maxSilenceMs = 15_000;
const pollMs = 50;
const maxChainLength = 5;

function isReplica(info: Info): boolean {
  return info.get('role') === 'slave' && info.has('master_host');
}

/**
 * Explains why a server with this `INFO` may be missing its primary's writes. Undefined for a primary or a connected
 * replica.
 */
export function linkFault(address: string, info: Info): string | undefined {
  const isUp = info.get('master_link_status') === 'up';
  const isSilent = 1_000 * Number(info.get('master_last_io_seconds_ago')) > maxSilenceMs;
  if (!isReplica(info) || (isUp && !isSilent)) return undefined;
  return `${address} is a replica that ${isUp ? 'is receiving no data from' : 'has no link to'} its primary ${primaryOf(info)}, so it may be missing writes; import from the primary, or promote this replica with REPLICAOF NO ONE`;
}

/** Whether a replica has never connected to its primary since it started. */
export function hasNeverSynchronized(info: Info): boolean {
  return info.get('master_link_down_since_seconds') === '-1';
}

/**
 * Waits until a replica has caught up with its primary. Reports a problem if it does not, or if that cannot be
 * verified.
 */
export async function awaitPrimary(source: Source, address: string, report: Report): Promise<void> {
  let info = await source.fetchInfo(address, 'replication');
  const isDcache = source.info.has('dcache_version');
  const primaryOffset =
    isReplica(info) && !isDcache && !linkFault(address, info) ? await rootPrimaryOffset(source, info) : undefined;
  // If the primary's offset is unknown, wait for any new data, which at least proves that the link is working.
  const targetOffset = primaryOffset ?? offsetOf(info) + 1;
  for (const startMs = performance.now(); isReplica(info); await delay(pollMs)) {
    const isLate = performance.now() - startMs > maxSilenceMs;
    const fault =
      linkFault(address, info) ??
      (isLate
        ? `${address} is a replica that has not caught up with its primary ${primaryOf(info)}; import from the primary`
        : undefined);
    if (fault) report.problems.add(fault);
    if (fault || isDcache) return;
    if (offsetOf(info) >= targetOffset) break;
    info = await source.fetchInfo(address, 'replication');
  }
  if (isReplica(info) && primaryOffset === undefined)
    report.notes.add(
      `${address} is a replica. Its replication link is up, but its primary ${primaryOf(info)} cannot be queried for pending writes`,
    );
}

/** The offset of the primary at the top of a chain of replicas. Undefined if it cannot be queried. */
async function rootPrimaryOffset(source: Source, replica: Info): Promise<number | undefined> {
  let info = replica;
  try {
    for (let left = maxChainLength; left > 0 && isReplica(info); left--) {
      const wire = await source.connect(primaryOf(info));
      info = parseInfo(await wire.call('INFO', 'replication').finally(() => wire.close()));
    }
  } catch (error) {
    if (!(error instanceof ClientError)) throw error;
  }
  // From this machine, the address may point to a different server.
  return !isReplica(info) && info.get('master_replid') === replica.get('master_replid') ? offsetOf(info) : undefined;
}

function primaryOf(info: Info): string {
  return formatAddress(info.get('master_host')!, Number(info.get('master_port')));
}

function offsetOf(info: Info): number {
  return Number(info.get('slave_repl_offset') ?? info.get('master_repl_offset'));
}
