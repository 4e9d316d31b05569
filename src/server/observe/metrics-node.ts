import type { Grant } from '#protocol/commands';
import type { RaftStats, RaftStatus } from '#raft';
import type { SerfStats } from '#serf';
import { renewalRevisionStep } from '#state';
import type { StoreStats } from '#store';
import type { BackupStats } from '../backup/node-backup.ts';
import type { Assessment } from '../cluster/health/health-report.ts';
import type { Expiry } from '../config/security/expiry.ts';
import {
  counter,
  type Family,
  gauge,
  histogramSamples,
  metricsContentType,
  metricsText,
  requestFamilies,
  tokenFamilies,
} from './metrics.ts';
import type { RequestMetrics } from './metrics-requests.ts';
import type { PortStats } from './port-stats.ts';

/** The statistics of a node's components. Undefined for components that are not running yet. */
export interface NodeStats {
  readonly raft: { readonly stats: RaftStats; readonly status: RaftStatus } | undefined;
  /** The name of the node with this Raft ID. */
  readonly nameOf: (id: number) => string | undefined;
  /** Undefined on a node without gossip. */
  readonly serf: SerfStats | undefined;
  /** Undefined unless `--backup` is set. */
  readonly backup?: BackupStats | undefined;
  /** Undefined without tokens. */
  readonly grants?: readonly Grant[] | undefined;
  /** Undefined without certificate files. */
  readonly certificates?: readonly Expiry[] | undefined;
  readonly store: StoreStats;
  /** Returns the size of a Redis database's entries. Undefined on a node that does not support `db=`. */
  readonly bytesOf?: (database: number) => number;
  /** The bytes that the eviction policy never frees. Default 0. */
  readonly unevictableBytes?: number;
  /** The Raft IDs of the members that gossip does not report as alive. Default none. */
  readonly failedMembers?: () => readonly number[];
  /** The leader's assessment. Undefined on a node without a log. */
  readonly assessment?: () => Assessment | undefined;
  /** The names of the nodes that failed, were removed, and have no replacement. Default none. */
  readonly lostNodes?: () => readonly string[];
  /** Connection statistics of the RPC port. */
  readonly mux: PortStats;
  readonly isReady: boolean;
  /** The number of writes that were dropped because their clients had given up. Default 0. */
  readonly abandonedWrites?: number;
  readonly sessions: number;
  readonly revision: number;
  /** Log time of the last applied entry, as Unix time in milliseconds. */
  readonly stampMs: number;
  readonly droppedLogLines: number;
  readonly version: string;
}

/** All metrics of a node in the Prometheus text format. */
export async function nodeMetrics(
  requests: RequestMetrics,
  node: NodeStats,
): Promise<{ readonly text: string; readonly type: string }> {
  const text = await metricsText([
    ...requestFamilies(requests),
    ...tokenFamilies(requests.usage.tokens(node.grants ?? [])),
    ...writeFamilies(requests, node),
    ...nodeFamilies(node),
  ]);
  return { text, type: metricsContentType };
}

/** Returns the metrics of a node's components. `docs/observability.md` describes which ones to watch. */
function nodeFamilies(node: NodeStats): Family[] {
  return [
    ...serverFamilies(node),
    ...healthFamilies(node),
    ...raftFamilies(node),
    ...(node.serf ? serfFamilies(node.serf) : []),
    ...storeFamilies(node),
    ...(node.backup ? backupFamilies(node.backup) : []),
    ...(node.certificates ? certificateFamilies(node.certificates) : []),
  ];
}

/**
 * Returns the write failure metrics. All series always exist, because Prometheus misses a new series' first increase.
 */
function writeFamilies(requests: RequestMetrics, { backup }: NodeStats): Family[] {
  const errors = [...requests.errors()];
  const countOf = (code: string): number =>
    errors.reduce((sum, error) => sum + (error.code === code ? error.count : 0), 0);
  const refusals = { memory: countOf('full'), disk: countOf('disk-full'), backup: backup?.refusals ?? 0 };
  const { count = 0, atMs = 0 } = requests.writeLosses.last ?? {};
  return [
    counter(
      'dcache_writes_refused_total',
      'Rejected writes, by reason: memory, disk or backup.',
      ...Object.entries(refusals).map(([reason, value]) => ({ labels: { reason }, value })),
    ),
    counter('dcache_write_losses_total', 'Recoveries of the cluster that may have lost acknowledged writes.', count),
    gauge(
      'dcache_last_write_loss_timestamp_seconds',
      'Unix time of the last possible loss of writes, or 0.',
      atMs / 1_000,
    ),
  ];
}

function healthFamilies({ raft, assessment: assess, lostNodes }: NodeStats): Family[] {
  const assessment = assess?.();
  if (!raft || !assessment) return [];
  const { toleratedFailures, outage, warnings, problems } = assessment;
  const lostCount = lostNodes?.().length ?? 0;
  const isDiskFull = raft.stats.isDiskFull || problems.get(raft.status.id) === 'disk full';
  const hasOutage = outage !== undefined || raft.status.leader === undefined;
  return [
    gauge(
      'dcache_tolerated_failures',
      'How many more voters can fail without stopping the cluster.',
      toleratedFailures,
    ),
    gauge('dcache_write_outage', '1 while a fault prevents writes.', Number(hasOutage)),
    gauge('dcache_cluster_warnings', 'Warnings in the cluster status.', warnings.length + lostCount),
    gauge('dcache_unhealthy_members', 'Members that have failed, are lost or have a fault.', problems.size + lostCount),
    gauge('dcache_lost_members', 'Members that failed and were removed, and have no replacement.', lostCount),
    gauge('raft_disk_full', '1 while the disk has no space for the log or for more data.', Number(isDiskFull)),
  ];
}

function certificateFamilies(expiries: readonly Expiry[]): Family[] {
  return [
    gauge(
      'dcache_certificate_expiry_timestamp_seconds',
      'When the certificate for a flag expires, or its CA if that is earlier.',
      ...expiries.map(({ flag, expiresAtMs }) => ({ labels: { flag }, value: expiresAtMs / 1_000 })),
    ),
    gauge(
      'dcache_certificate_warning_timestamp_seconds',
      'When the renewal of that certificate becomes overdue.',
      ...expiries.map(({ flag, warnsAtMs }) => ({ labels: { flag }, value: Math.round(warnsAtMs / 1_000) })),
    ),
  ];
}

function backupFamilies({ ageMs, failures, silentMs }: BackupStats): Family[] {
  return [
    gauge(
      'dcache_backup_age_seconds',
      'Age of the oldest write that is not backed up, or 0 if there is none. Leader only.',
      ...(ageMs === undefined ? [] : [ageMs / 1_000]),
    ),
    gauge(
      'dcache_backup_silence_seconds',
      'Time since the last successful read from the object store. Leader only.',
      silentMs / 1_000,
    ),
    counter('dcache_backup_failures_total', 'Failed uploads and other backup tasks.', failures),
  ];
}

function serverFamilies(node: NodeStats): Family[] {
  const { isReady, sessions, abandonedWrites = 0, revision, stampMs, droppedLogLines, version, mux } = node;
  return [
    gauge('dcache_build_info', 'Always 1; the version is a label.', { value: 1, labels: { version } }),
    gauge('dcache_ready', '1 while this node is a member with a leader and has caught up.', Number(isReady)),
    counter(
      'dcache_abandoned_writes_total',
      'Writes dropped because their clients gave up during an outage.',
      abandonedWrites,
    ),
    gauge('dcache_sessions', 'Open client sessions.', sessions),
    gauge(
      'dcache_revision',
      'Increases with each applied write, from a random initial value. Jumps when a majority has lost its data.',
      revision,
    ),
    counter(
      'dcache_renewals_total',
      'Times the cluster continued after a majority lost its data.',
      Math.floor(revision / renewalRevisionStep),
    ),
    gauge('dcache_log_time_seconds', 'Log time of the last applied entry, as Unix time.', stampMs / 1_000),
    counter('dcache_logger_lines_dropped_total', 'Log lines dropped because the output was too slow.', droppedLogLines),
    gauge('mux_connections', 'Open connections on the RPC port.', mux.open),
    counter(
      'mux_connections_accepted_total',
      'Connections by detected protocol.',
      ...Object.entries(mux.accepted).map(([protocol, value]) => ({ labels: { protocol }, value })),
    ),
    counter('mux_connections_refused_total', 'Connections whose first bytes matched no protocol.', mux.refused),
    counter('mux_connections_timed_out_total', 'Connections whose first bytes did not arrive in time.', mux.timedOut),
    counter(
      'mux_connections_dropped_total',
      'Connections closed before protocol detection to make room for new connections.',
      mux.dropped,
    ),
    ...threadFamilies(mux),
  ];
}

function threadFamilies({ threads = { serving: 0, clients: [] } }: PortStats): Family[] {
  return [
    gauge('dcache_io_threads_serving', 'I/O threads that accept new connections.', threads.serving),
    gauge(
      'dcache_thread_clients',
      'Client connections, by thread: main, or the number of an I/O thread.',
      ...threads.clients.map((value, at) => ({ labels: { thread: at === 0 ? 'main' : at }, value })),
    ),
  ];
}

function raftFamilies({ raft, nameOf, failedMembers }: NodeStats): Family[] {
  if (!raft) return [];
  const { stats, status } = raft;
  const failedIds = failedMembers?.() ?? [];
  const latency = (name: string, help: string, kind: 'commitLatency' | 'appendLatency'): Family => ({
    name,
    help,
    type: 'histogram',
    values: histogramSamples(name, stats[kind]),
  });
  return [
    gauge('raft_is_leader', '1 on the leader.', Number(status.role === 'leader')),
    gauge('raft_has_leader', '1 while a leader is known.', Number(status.leader !== undefined)),
    gauge('raft_term', 'The current term.', status.term),
    gauge('raft_commit_index', 'Index of the last entry known to be committed.', status.commitIndex),
    gauge('raft_applied_index', 'Index of the last applied entry.', status.appliedIndex),
    gauge('raft_last_index', 'Index of the last entry in the log.', status.lastIndex),
    gauge('raft_voters', 'Voters in the Raft configuration.', status.confState.voters.length),
    gauge(
      'raft_voters_failed',
      'Voters that gossip does not report as alive.',
      status.confState.voters.filter((id) => failedIds.includes(id)).length,
    ),
    gauge('raft_learners', 'Non-voting members.', status.confState.learners.length),
    gauge(
      'raft_follower_lag_entries',
      'Replication lag of each live member, in log entries. Leader only.',
      ...status.progress
        .filter(({ id }) => !failedIds.includes(id))
        .map(({ id, matchIndex }) => ({
          labels: { node: nameOf(id) ?? '', raft_id: String(id) },
          value: Math.max(0, status.lastIndex - matchIndex),
        })),
    ),
    counter(
      'raft_leader_changes_total',
      'Leader changes seen by this node, including losses of the leader.',
      stats.leaderChanges,
    ),
    counter(
      'raft_timeout_elections_total',
      'Elections that this node has won after a timeout, not by a transfer.',
      stats.timeoutElections,
    ),
    counter('raft_proposals_total', 'Entries proposed on this node.', stats.proposals),
    counter(
      'raft_proposals_refused_total',
      'Proposals rejected by this node, usually because there was no leader.',
      stats.proposalsRefused,
    ),
    gauge('raft_proposals_pending', 'Entries proposed on this node and not yet applied.', stats.pendingProposals),
    gauge('raft_reads_pending', 'Reads waiting for confirmation from a quorum.', stats.pendingReads),
    counter(
      'raft_read_rounds_total',
      'Quorum round trips for reads. Many reads can share one round trip.',
      stats.readRounds,
    ),
    counter('raft_applied_entries_total', 'Entries applied since startup.', stats.appliedEntries),
    counter('raft_messages_sent_total', 'Messages sent to other nodes.', stats.messagesSent),
    counter('raft_messages_received_total', 'Messages received from other nodes.', stats.messagesReceived),
    counter('raft_messages_refused_total', 'Dropped Raft messages.', stats.messagesRefused),
    counter('raft_snapshots_sent_total', 'Snapshots sent to lagging nodes.', stats.snapshotsSent),
    counter('raft_snapshots_installed_total', 'Snapshots installed on this node.', stats.snapshotsInstalled),
    counter('raft_snapshots_written_total', 'Snapshots written by this node.', stats.snapshotsWritten),
    gauge('raft_log_bytes', 'Size of the log in bytes.', stats.logBytes),
    gauge('raft_tick_delay_max_seconds', 'Maximum observed event loop delay.', stats.maxTickDelaySeconds),
    latency(
      'raft_commit_latency_seconds',
      'Time from proposing an entry to applying it on this node.',
      'commitLatency',
    ),
    latency('raft_append_latency_seconds', 'Time for a log write to become durable.', 'appendLatency'),
  ];
}

function serfFamilies(serf: SerfStats): Family[] {
  return [
    gauge(
      'serf_members',
      'Members by status.',
      ...(['alive', 'leaving', 'left', 'failed'] as const).map((status) => ({
        labels: { status },
        value: serf[status],
      })),
    ),
    gauge('serf_health_score', "This node's gossip health score, from 0 (healthy) to 7 (worst).", serf.healthScore),
    counter('serf_probes_total', 'Probes of other members.', serf.probes),
    counter('serf_probes_failed_total', 'Probes without a response.', serf.probesFailed),
    counter('serf_suspicions_total', 'Members that this node suspected.', serf.suspicionsRaised),
    counter('serf_refutes_total', 'Times this node refuted a report that it had failed.', serf.refutes),
    counter(
      'serf_packets_total',
      'UDP packets by direction.',
      { labels: { direction: 'in' }, value: serf.packetsIn },
      { labels: { direction: 'out' }, value: serf.packetsOut },
    ),
    counter('serf_packet_faults_total', 'Packets that could not be decoded or sent.', serf.packetFaults),
    counter('serf_stream_faults_total', 'TCP exchanges that failed.', serf.streamFaults),
    counter('serf_push_pulls_total', 'Full state exchanges with other members.', serf.pushPulls),
    gauge(
      'serf_queue_messages',
      'Messages queued for gossip, by kind.',
      { labels: { kind: 'claim' }, value: serf.queuedClaims },
      { labels: { kind: 'intent' }, value: serf.queuedIntents },
      { labels: { kind: 'event' }, value: serf.queuedEvents },
      { labels: { kind: 'query' }, value: serf.queuedQueries },
    ),
  ];
}

function storeFamilies({ store, unevictableBytes = 0 }: NodeStats): Family[] {
  return [
    gauge('store_entries', 'Entries in the store.', store.entries),
    gauge('store_expiring_entries', 'Entries with a TTL.', store.expiringEntries),
    gauge('store_live_bytes', 'Logical size of all entries, which counts toward the memory limit.', store.liveBytes),
    gauge(
      'store_unevictable_bytes',
      'Bytes that cannot be evicted. Writes fail when this value reaches the memory limit.',
      unevictableBytes,
    ),
    gauge('store_max_bytes', 'The memory limit, in logical bytes.', store.maxBytes),
    gauge('store_allocated_bytes', 'Memory allocated for entries and indexes.', store.allocatedBytes),
    counter('store_evictions_total', 'Entries evicted to free memory.', store.evictions),
    counter(
      'store_evicted_collections_total',
      'Evicted collections that had no TTL, such as queues.',
      store.lostCollections,
    ),
    counter(
      'store_evicted_misses_total',
      'Misses on recently evicted keys, which more memory would have prevented.',
      store.evictedMisses,
    ),
    counter('store_expirations_total', 'Entries removed because they expired.', store.expirations),
  ];
}
