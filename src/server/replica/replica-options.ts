import type { Clock, Logger } from '#base';
import type { Command, Reply } from '#protocol/commands';
import type { RaftNodeOptions, Transport } from '#raft';
import type { CacheStateMachine, StampListener } from '#state';
import type { ClusterHealthOptions } from '../cluster/health/cluster-health.ts';
import type { LocalNode } from '../cluster/local-node.ts';
import type { MembershipOptions } from '../cluster/membership/membership.ts';
import type { Peers } from '../cluster/peers/peers.ts';
import type { WriteLosses } from '../cluster/recovery/write-losses.ts';
import type { InputGuard } from '../config/security/input-guard.ts';
import type { ResolvedOptions } from '../config/settings/options.ts';
import type { LocalLog } from '../log/local-log.ts';

/** The connections to the other nodes. */
export type Links = Transport &
  Pick<Peers, 'accept' | 'sendFrame' | 'sendInOrder' | 'ensureConnected' | 'featureOf' | 'probeHost' | 'reset'>;

/** The settings and dependencies of a `Replica`. The `Owner` type parameter stands for the `Replica` itself. */
export interface ReplicaOptions<Owner> {
  readonly settings: Pick<
    ResolvedOptions,
    | 'id'
    | 'maxValueBytes'
    | 'watchBytes'
    | 'trailingEntries'
    | 'removeFailedAfterMs'
    | 'voters'
    | 'standalone'
    | 'zone'
    | 'backupTakeoverMs'
    | 'defaultTtlMs'
    | 'readConsistency'
    | 'requestTimeoutMs'
    | 'inMemory'
    | 'lostMajority'
  > &
    Partial<Pick<ResolvedOptions, 'skipEntry' | 'clientMemory' | 'bootstrapExpect' | 'backup' | 'dataDir'>>;
  /** This node's identity, and the members known through gossip. */
  readonly localNode: Pick<LocalNode, 'announce' | 'identity' | 'noClusterAdvice'> & {
    readonly openLog: Pick<LocalLog, 'storage' | 'raftId' | 'cluster'>;
    readonly serf: MembershipOptions['serf'];
  };
  /** Creates the state machine, which must report log time to `onStamp`. */
  readonly makeStateMachine: (onStamp: StampListener) => CacheStateMachine;
  /**
   * Creates the connections, which use `replica` for the callbacks of `Peers`. They must not connect before the replica has
   * started.
   */
  readonly connect: (replica: Owner) => Links;
  /** Additional options for the Raft node, for simulations. */
  readonly raft?: Partial<RaftNodeOptions<readonly Reply[]>>;
  /** Schedules the next steps of a long update. Simulations override this, because the steps take no simulated time. */
  readonly deferWork?: (run: () => void) => void;
  /** Size of the segments in which the watch buffer discards old changes, in bytes. Simulations override this. */
  readonly watchSegmentBytes?: number;
  /** Catches exceptions caused by external input. By default, they propagate, so that a simulation fails. */
  readonly guard?: InputGuard;
  /** Throws a `DcacheError` for a command that the leader must not append now. */
  readonly checkWrite?: ((command: Command) => void) | undefined;
  /** Returns a promise if writes must wait until the backup's writer lease is renewed. */
  readonly confirmLease?: () => Promise<void> | undefined;
  /** Called when a connection to another node opens or closes. */
  readonly onLinkChange?: (id: number, isOpen: boolean) => void;
  /** The state of this node's certificates and tokens, for its health reports. */
  readonly security?: ClusterHealthOptions['security'];
  /** False if the members have different backup locations. */
  readonly isBackupShared?: () => boolean;
  readonly backupHealth?: ClusterHealthOptions['backup'];
  /** Whether the node's only client is the application that hosts it. */
  readonly isEmbedded?: boolean;
  /** See `ServingSources.isCaughtUp`. */
  readonly isCaughtUp: () => boolean;
  readonly onMembersChange?: () => void;
  /** Called for each key that a client reads. */
  readonly observeRead: (isHit: boolean) => void;
  /** Records the recoveries that may have lost writes. Default: a record that only this replica uses. */
  readonly writeLosses?: WriteLosses;
  readonly clock: Clock;
  /**
   * Returns the machine's uptime, including time spent suspended. Without it, a suspension looks like a clock change.
   */
  readonly uptimeMs?: (() => number) | undefined;
  /** Returns the CPU time of the process. Without it, long work looks like a pause. */
  readonly cpuMs?: (() => number) | undefined;
  readonly logger: Logger;
  readonly onFatal: (error: Error) => void;
}

/** The options passed to the components of a `Replica`. */
export type PartOptions = Omit<ReplicaOptions<unknown>, 'connect'>;
