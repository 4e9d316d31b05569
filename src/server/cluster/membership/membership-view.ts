import type { ConfState } from '#raft';
import type { Identity } from '#state';

/** A gossip member and its decoded tags. */
export interface GossipMember {
  readonly name: string;
  readonly status: 'alive' | 'leaving' | 'left' | 'failed';
  /** When this node first saw this status, on the monotonic clock. */
  readonly sinceMs: number;
  readonly raftId: number;
  readonly cluster: string;
  readonly rpcAddr: string;
  /** The gossip port, if the node accepts peer connections there. Undefined if it uses only its RPC port. */
  readonly peerPort?: number | undefined;
  /** The value of `--zone`, or an empty string if it is not set. */
  readonly zone: string;
  /** False if the node was started with `--voter=false` or is shutting down. */
  readonly mayVote: boolean;
  /** The value of `--voters`, or undefined if the node does not announce it. */
  readonly voterLimit: number | undefined;
  /** Whether the node is delaying its shutdown because of `--stop-wait`. */
  readonly isStopping?: boolean;
  /** Whether the node discovers its peers through the backup. */
  readonly usesDiscovery?: boolean;
}

/** The input from which the leader chooses the next membership change. */
export interface MembershipView {
  readonly selfId: number;
  readonly cluster: string;
  readonly confState: ConfState;
  /** The voters that were excluded from majorities, because they have lost their log. */
  readonly forsaken: ReadonlySet<number>;
  /** Whether the node has sent a leave notice, and so will never respond again. */
  readonly hasStopped: (id: number) => boolean;
  readonly identityOf: (id: number) => Identity | undefined;
  readonly gossip: readonly GossipMember[];
  /** The members in `gossip` that have authenticated to the leader in a connection handshake. */
  readonly authenticated: ReadonlySet<GossipMember>;
  /** The members in `authenticated` whose address differs from the log, and that were reached at the new address. */
  readonly relocated: ReadonlySet<GossipMember>;
  /** Members that are responding, have nearly the whole log, and can read all commands in it. */
  readonly caughtUp: ReadonlySet<number>;
  /** Members that have responded since the leader's last quorum check. May be empty right after a check. */
  readonly active: ReadonlySet<number>;
  /** Members that have not responded to the leader for some time. */
  readonly silent: ReadonlySet<number>;
  /** Members that have been unresponsive, or have had a full disk, for longer than a restart takes. */
  readonly unfit: ReadonlySet<number>;
  /** How long the membership and the gossip statuses have been stable under this leader. */
  readonly unchangedMs: number;
  /**
   * The nodes that are about to leave the cluster, in the order of their requests. A leader that is itself leaving
   * still replaces departing voters, but adds no new members.
   */
  readonly leaving: ReadonlySet<number>;
  /**
   * The members that have stored an entry since the latest leave request. Unlike `active`, this excludes members that
   * failed just before the request.
   */
  readonly confirmed: ReadonlySet<number>;
  /** Whether the log is on disk, so that a member that stops can return. */
  readonly isDurable: boolean;
  /** The maximum number of voters. */
  readonly voterLimit: number;
  readonly nowMs: number;
  /**
   * Returns when a member first went missing from gossip, on the monotonic clock. The first call for a member records
   * that time, and so starts its grace period.
   */
  readonly missingSinceMs: (id: number) => number;
  readonly removeFailedAfterMs: number;
}

/** One change to the Raft configuration. `update` stores a member's new address. The log shows `type` and `why`. */
export type MembershipChange =
  | { readonly type: 'add-learner'; readonly id: number; readonly identity: Identity }
  | { readonly type: 'promote'; readonly id: number }
  | { readonly type: 'demote'; readonly id: number; readonly why: string }
  /** Transfers the leadership to this voter. */
  | { readonly type: 'hand-over'; readonly id: number }
  | { readonly type: 'update'; readonly id: number; readonly identity: Identity }
  | { readonly type: 'remove'; readonly id: number; readonly why: string };
