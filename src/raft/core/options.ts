import type { Random } from '#base';
import type { LogReader } from './log-reader.ts';
import type { NodeId } from './message.ts';
import type { Trace } from './trace.ts';

/** Options of a `RawNode`. Sizes are in bytes as computed by `entrySize`. `Infinity` means no limit. */
export interface RawNodeOptions {
  readonly id: NodeId;
  readonly storage: LogReader;
  /** Source of random election timeouts. */
  readonly random: Random;
  /**
   * Index up to which the state machine has applied the log before a restart. Entries up to it are not returned again.
   * Default 0.
   */
  readonly applied?: number;
  /** Ticks without a leader before an election. The actual value is random in [n, 2n). Default 10. (Raft §5.2) */
  readonly electionTicks?: number;
  /** Ticks between heartbeats. Must be well below `electionTicks`. Default 1. (Raft §5.2) */
  readonly heartbeatTicks?: number;
  /**
   * Whether a node polls the voters before incrementing its term, so that an isolated node does not disrupt the
   * cluster. Default true. (Thesis §9.6)
   */
  readonly preVote?: boolean;
  /**
   * Whether a leader steps down if it has not heard from a quorum for an election timeout. Also makes followers ignore
   * candidates while they are in contact with a leader. Default true. (Thesis §6.2)
   */
  readonly checkQuorum?: boolean;
  /**
   * With 'safe', each read needs a heartbeat round to a quorum. With 'lease', the leader responds immediately; this
   * needs `checkQuorum`. 'lease' is not linearizable: the leader checks its quorum once per election timeout, so it may
   * serve reads for up to two timeouts after it was isolated. Its followers can elect another leader after one. A lease
   * based on a clock belongs in the driver, which knows when a heartbeat was sent. Default 'safe'. (Thesis §6.4)
   */
  readonly readOnly?: 'safe' | 'lease';
  /** Maximum number of reads waiting on the leader for quorum confirmation. Default 65536. */
  readonly maxPendingReads?: number;
  /** Maximum size of the entries in one append. A larger entry is sent alone. Default 1 MiB. */
  readonly maxSizePerMessage?: number;
  /** Maximum size of the committed entries handed to the driver but not yet applied. Default `maxSizePerMessage`. */
  readonly maxCommittedSizePerReady?: number;
  /** Maximum size of the uncommitted proposals. Further proposals are dropped. Default 64 MiB. */
  readonly maxUncommittedSize?: number;
  /** Maximum number of unacknowledged appends per follower. Default 256. (Thesis §10.2.1) */
  readonly maxInflightMessages?: number;
  /** Maximum size of the unacknowledged appends per follower. Unlimited by default. */
  readonly maxInflightBytes?: number;
  /**
   * Other threads write the log and apply entries. They receive their work as messages. As in etcd, vote requests are
   * then sent before the new term and the last entries are on disk. If the node loses them in a crash, it must not
   * restart with the same id while responses to those requests can still arrive. Default false.
   */
  readonly asyncStorageWrites?: boolean;
  /**
   * With asynchronous storage, the maximum size of the committed entries that are applied before they are on this node's
   * disk. Each entry counts as 1 KiB more than its data. Membership changes always wait for the disk. Default 0.
   */
  readonly maxApplyAheadSize?: number;
  /** Whether a follower drops proposals instead of forwarding them to the leader. Default false. */
  readonly disableProposalForwarding?: boolean;
  /** Accepts a configuration change while another is pending. For tests. Default false. */
  readonly disableConfChangeValidation?: boolean;
  /** Whether a leader steps down when it applies its own removal or demotion. Default true. */
  readonly stepDownOnRemoval?: boolean;
  /** Called for each trace event. Unset by default, in which case tracing has no overhead. */
  readonly trace?: Trace;
}

/** The options with defaults applied. */
export type ResolvedOptions = Required<Omit<RawNodeOptions, 'trace'>> & { readonly trace: Trace | undefined };

const mebibyte = 1024 * 1024;

/**
 * Validates the options and applies defaults. Throws a `TypeError` that names the invalid option, its value and the
 * allowed values.
 */
export function resolveOptions(options: RawNodeOptions): ResolvedOptions {
  const resolved: ResolvedOptions = {
    id: options.id,
    storage: options.storage,
    random: options.random,
    applied: options.applied ?? 0,
    electionTicks: options.electionTicks ?? 10,
    heartbeatTicks: options.heartbeatTicks ?? 1,
    preVote: options.preVote ?? true,
    checkQuorum: options.checkQuorum ?? true,
    readOnly: options.readOnly ?? 'safe',
    maxPendingReads: options.maxPendingReads ?? 65536,
    maxSizePerMessage: options.maxSizePerMessage ?? mebibyte,
    maxCommittedSizePerReady: options.maxCommittedSizePerReady ?? options.maxSizePerMessage ?? mebibyte,
    maxUncommittedSize: options.maxUncommittedSize ?? 64 * mebibyte,
    maxInflightMessages: options.maxInflightMessages ?? 256,
    maxInflightBytes: options.maxInflightBytes ?? Number.POSITIVE_INFINITY,
    asyncStorageWrites: options.asyncStorageWrites ?? false,
    maxApplyAheadSize: options.maxApplyAheadSize ?? 0,
    disableProposalForwarding: options.disableProposalForwarding ?? false,
    disableConfChangeValidation: options.disableConfChangeValidation ?? false,
    stepDownOnRemoval: options.stepDownOnRemoval ?? true,
    trace: options.trace,
  };
  checkInteger('id', resolved.id, 1, 2 ** 52 - 1);
  checkInteger('applied', resolved.applied, 0);
  checkInteger('heartbeatTicks', resolved.heartbeatTicks, 1);
  checkInteger('electionTicks', resolved.electionTicks, resolved.heartbeatTicks + 1);
  checkInteger('maxPendingReads', resolved.maxPendingReads, 1);
  checkInteger('maxInflightMessages', resolved.maxInflightMessages, 1);
  checkSize('maxSizePerMessage', resolved.maxSizePerMessage, 0);
  checkSize('maxCommittedSizePerReady', resolved.maxCommittedSizePerReady, 1);
  checkSize('maxUncommittedSize', resolved.maxUncommittedSize, 1);
  checkSize('maxInflightBytes', resolved.maxInflightBytes, 1);
  checkSize('maxApplyAheadSize', resolved.maxApplyAheadSize, 0);
  if (resolved.readOnly !== 'safe' && resolved.readOnly !== 'lease')
    throw new TypeError(`readOnly must be 'safe' or 'lease', got ${String(resolved.readOnly)}`);
  if (resolved.readOnly === 'lease' && !resolved.checkQuorum)
    throw new TypeError("readOnly 'lease' requires checkQuorum; without it, a deposed leader could serve stale reads");
  return resolved;
}

function checkInteger(name: string, value: number, min: number, max: number = Number.MAX_SAFE_INTEGER): void {
  if (!Number.isSafeInteger(value) || value < min || value > max)
    throw new TypeError(`${name} must be an integer from ${min} to ${max}, got ${value}`);
}

function checkSize(name: string, value: number, min: number): void {
  if (value !== Number.POSITIVE_INFINITY) checkInteger(name, value, min);
}
