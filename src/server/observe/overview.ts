import type { ServerInfo } from '#protocol';
import type { CallerUsage, SlowRequest, TokenUsage } from '#protocol/commands';
import { renewalRevisionStep } from '#state';
import type { MemberProblem } from '../cluster/health/health-report.ts';
import type { WriteLoss } from '../cluster/recovery/write-losses.ts';
import type { NodeStats } from './metrics-node.ts';
import type { RequestMetrics } from './metrics-requests.ts';
import { type RequestTotals, requestTotals } from './request-history.ts';
import type { ServerStatus } from './status.ts';

const maxCallers = 20;

/** A member as this node sees it. */
export interface OverviewMember {
  readonly id: string;
  readonly rpcAddr: string;
  readonly isLeader: boolean;
  readonly isSelf: boolean;
  readonly voteStatus: string;
  /**
   * The member's gossip status, or undefined if it is not in the gossip pool. It is `restarted` if a node with this name
   * is running, but has lost the member's data.
   */
  readonly gossip: string | undefined;
  /** How many entries the member's log is behind. Known only on the leader, once the member has replied to it. */
  readonly lagEntries: number | undefined;
  /** Whether the member's disk is too full to extend the log. A follower knows only its own state. */
  readonly isDiskFull: boolean | undefined;
  /** The problem that the leader has detected. Undefined for a healthy member. */
  readonly problem: MemberProblem | undefined;
}

/** What a cluster does when it loses its majority, and whether that has happened. */
export interface OverviewRecovery {
  /** What happens if a majority restarts without its data. With `wait`, the survivors wait for an operator. */
  readonly action: 'keep-keys' | 'reset' | 'restore-backup' | 'wait';
  readonly isInMemory: boolean;
  /** Why no leader can be elected, once this node has logged that. */
  readonly fault: string | undefined;
  /** The latest recovery that may have lost writes. */
  readonly last: WriteLoss | undefined;
}

/**
 * The data shown in the web UI. Counters are totals since the process started; the UI computes rates from two
 * responses.
 */
export interface Overview {
  readonly version: string;
  /** The monotonic time of this response, used to compute rates. */
  readonly monotonicMs: number;
  readonly uptimeSeconds: number;
  readonly status: Omit<ServerStatus, 'servers'>;
  readonly members: readonly OverviewMember[];
  /** Undefined on a node that does not form a cluster. */
  readonly recovery: OverviewRecovery | undefined;
  /** How often the cluster has continued after a majority lost its data. */
  readonly renewals: number;
  /** The Unix time of this response, in milliseconds. */
  readonly wallMs: number;
  readonly requests: readonly {
    readonly protocol: string;
    readonly verb: string;
    readonly count: number;
    readonly sumSeconds: number;
  }[];
  readonly totals: RequestTotals;
  readonly errors: number;
  /** A breakdown of `errors`. */
  readonly errorKinds: readonly { readonly protocol: string; readonly code: string; readonly count: number }[];
  readonly hits: number;
  readonly misses: number;
  readonly store: NodeStats['store'];
  readonly backup?: NodeStats['backup'];
  readonly memory: { readonly rssBytes: number; readonly heapBytes: number; readonly externalBytes: number };
  readonly connections: number;
  /** The number of entries proposed on this node, and their total time from proposal to application. */
  readonly commit: { readonly count: number; readonly sumSeconds: number };
  readonly slowest: readonly SlowRequest[];
  readonly tokens: readonly TokenUsage[];
  /** The busiest callers. */
  readonly callers: readonly CallerUsage[];
}

export interface OverviewSource {
  readonly status: ServerStatus;
  readonly stats: NodeStats;
  readonly requests: RequestMetrics;
  readonly monotonicMs: number;
  readonly uptimeSeconds: number;
  readonly recovery: OverviewRecovery | undefined;
  /** Returns what gossip knows of the node with this name. */
  readonly gossip: (name: string) => { readonly status: string; readonly raftId: number } | undefined;
}

/** Assembles the web UI's data from the node's statistics and the memory usage of this process. */
export function buildOverview(source: OverviewSource): Overview {
  const { stats, requests } = source;
  const { servers, ...status } = source.status;
  const { rss, heapUsed, external } = process.memoryUsage();
  const raft = stats.raft;
  const problems = stats.assessment?.()?.problems;
  const describeMember = ({ id, raftId, rpcAddr, isLeader, voteStatus }: ServerInfo): OverviewMember => {
    const progress = raft?.status.progress.find((member) => member.id === raftId);
    const isSelf = id === status.id;
    const seen = source.gossip(id);
    return {
      id,
      rpcAddr,
      isLeader,
      voteStatus,
      isSelf,
      gossip: seen?.status === 'alive' && seen.raftId !== raftId ? 'restarted' : seen?.status,
      lagEntries: progress?.matchIndex ? Math.max(0, raft!.status.lastIndex - progress.matchIndex) : undefined,
      isDiskFull: isSelf ? status.isDiskFull : progress && progress.hasRoom === false,
      problem: problems?.get(raftId ?? 0),
    };
  };
  const errorKinds = [...requests.errors()];
  return {
    version: stats.version,
    monotonicMs: source.monotonicMs,
    uptimeSeconds: source.uptimeSeconds,
    status,
    members: servers.map(describeMember),
    recovery: source.recovery,
    renewals: Math.floor(status.revision / renewalRevisionStep),
    wallMs: requests.slow.clock.wallMs(),
    requests: requests.series.map(({ protocol, verb, count, sumSeconds }) => ({ protocol, verb, count, sumSeconds })),
    totals: requestTotals(requests),
    errors: errorKinds.reduce((sum, { count }) => sum + count, 0),
    errorKinds,
    hits: requests.hits,
    misses: requests.misses,
    store: stats.store,
    ...(stats.backup && { backup: stats.backup }),
    memory: { rssBytes: rss, heapBytes: heapUsed, externalBytes: external },
    connections: stats.mux.open,
    commit: {
      count: raft?.stats.commitLatency.count ?? 0,
      sumSeconds: raft?.stats.commitLatency.sumSeconds ?? 0,
    },
    slowest: requests.slow.slowest(),
    tokens: requests.usage.tokens(stats.grants ?? [], stats.bytesOf),
    // A caller without counted requests has only opened the web UI.
    callers: requests.usage
      .callers()
      .filter((caller) => caller.requests > 0)
      .slice(0, maxCallers),
  };
}
