import { setTimeout as delay } from 'node:timers/promises';
import { formatAddress } from '#base';
import { ClientError } from '../../errors/errors.ts';
import { type Info, parseInfo } from '../../redis/wire.ts';
import type { Report } from '../report/report.ts';
import type { Source } from './source.ts';

/* Checks for importing from a replica, which is up to date only while the link to its primary is working. */

/** A link that is silent for this long counts as broken. By default, a primary pings its replicas every ten seconds. */
const maxSilenceMs = 15_000;
/** How long a replica may take to catch up. Exceeds the ping interval, so that even an idle link delivers data. */
const catchUpTimeoutMs = 15_000;
const pollMs = 50;
/** How many replication links to follow in search of the root primary. */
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
  return `${address} is a replica that ${isUp ? 'is receiving no data from' : 'is not connected to'} its primary ${primaryOf(info)}, so it may be missing writes; import from the primary, or promote this replica with REPLICAOF NO ONE`;
}

/** Whether a replica has never connected to its primary since it started. */
export function hasNeverSynchronized(info: Info): boolean {
  return info.get('master_link_down_since_seconds') === '-1';
}

/**
 * Waits until a replica has caught up with its primary. Adds a problem to the report if its link is broken or it
 * does not catch up in time, and a note if the primary cannot be queried. Does nothing if the server is not a replica.
 */
export async function awaitPrimary(source: Source, address: string, report: Report): Promise<void> {
  let info = await source.fetchInfo(address, 'replication');
  if (!isReplica(info)) return;
  const initialFault = linkFault(address, info);
  if (initialFault) {
    report.problems.add(initialFault);
    return;
  }
  // A dcache node does not use Redis replication, so only its link is checked.
  if (source.info.has('dcache_version')) return;

  const primaryOffset = await fetchRootPrimaryOffset(source, info);
  // If the primary's offset is unknown, wait for any new data, which at least proves that the link is working.
  const targetOffset = primaryOffset ?? offsetOf(info) + 1;
  const deadlineMs = performance.now() + catchUpTimeoutMs;
  // The wait also ends if the replica is promoted.
  while (isReplica(info)) {
    let fault = linkFault(address, info);
    if (!fault && performance.now() > deadlineMs)
      fault = `${address} is a replica that has not caught up with its primary ${primaryOf(info)}; import from the primary`;
    if (fault) {
      report.problems.add(fault);
      return;
    }
    if (offsetOf(info) >= targetOffset) break;
    info = await source.fetchInfo(address, 'replication');
    await delay(pollMs);
  }
  if (isReplica(info) && primaryOffset === undefined)
    report.notes.add(
      `${address} is a replica. Its replication link is up, but its primary ${primaryOf(info)} cannot be queried for pending writes`,
    );
}

/** The offset of the primary at the top of a chain of replicas. Undefined if it cannot be queried. */
async function fetchRootPrimaryOffset(source: Source, replica: Info): Promise<number | undefined> {
  let info = replica;
  try {
    for (let left = maxChainLength; left > 0 && isReplica(info); left--) {
      const wire = await source.connect(primaryOf(info));
      info = parseInfo(await wire.call('INFO', 'replication').finally(() => wire.close()));
    }
  } catch (error) {
    if (!(error instanceof ClientError)) throw error;
  }
  // Compare replication IDs, because from this machine the primary's address may point to a different server.
  return !isReplica(info) && info.get('master_replid') === replica.get('master_replid') ? offsetOf(info) : undefined;
}

function primaryOf(info: Info): string {
  return formatAddress(info.get('master_host')!, Number(info.get('master_port')));
}

function offsetOf(info: Info): number {
  return Number(info.get('slave_repl_offset') ?? info.get('master_repl_offset'));
}
