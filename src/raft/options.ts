import { type Clock, type Logger, type Random, silentLogger, systemClock, systemRandom } from '#base';
import type { NodeId } from './core/message.ts';
import type { LogStorage } from './log/storage.ts';
import { leaseMargin } from './read/lease-grants.ts';
import type { LeaseReader } from './read/read-lease.ts';
import type { StateMachine } from './state-machine.ts';
import type { Transport } from './wire/transport.ts';

/** Options of a `RaftNode`. All sizes are in bytes. */
export interface RaftNodeOptions<Reply> {
  /** The node ID, from 1 to 2^52-1. Never reuse it with a different log. Durable storage provides it as `nodeId`. */
  readonly id: NodeId;
  /** Must be open. The node closes it when it stops. */
  readonly storage: LogStorage;
  readonly transport: Transport;
  readonly stateMachine: StateMachine<Reply>;
  /**
   * Bootstraps a single-node cluster if the log is empty. Set it on exactly one node of a cluster. By default, a node
   * waits for the leader to add it. `context` is attached to the first membership change. If `keepsState` is set, the
   * cluster starts with the state machine's current contents, which other nodes receive as a snapshot.
   */
  readonly bootstrap?: { readonly context?: Uint8Array; readonly keepsState?: boolean };

  /** Whether a witness (an external tiebreaker) may vote in a cluster of two voters. Default false. */
  readonly hasWitness?: boolean;

  /**
   * Called before a message with a higher term is processed. The message is dropped unless it returns true. Default:
   * all are accepted.
   */
  readonly acceptsTerm?: (term: number) => boolean;

  /** Length of a tick in milliseconds, from 1 to 60000. Default 50. */
  readonly tickMs?: number;
  /**
   * Number of ticks without a leader after which a follower campaigns, randomized between n and 2n. While the
   * connection to the leader is open, followers wait for n more ticks. If it is closed, they campaign one after the
   * other, soon after n ticks. Default 10. (Raft §5.2)
   */
  readonly electionTicks?: number;
  /** Number of ticks between heartbeats. Default 2. (Raft §5.2) */
  readonly heartbeatTicks?: number;
  /**
   * How long a leader can serve `lease` reads after it has sent the messages that a quorum acknowledged, in
   * milliseconds. Must be at least one tick shorter than the shortest election timeout. Defaults to 3/4 of the shortest
   * election timeout, which allows clock rates to differ by a fifth. (Thesis §6.4.1)
   */
  readonly leaseMs?: number;
  /**
   * How long a follower can serve `lease` reads after requesting a lease, in milliseconds. A leader grants no lease
   * longer than its own setting. A failed follower delays writes by 1.2 times this value, plus 25 ms. At most 5/6 of
   * `leaseMs`. Default 140 with the default `leaseMs`.
   */
  readonly followerLeaseMs?: number;
  /** Notified when this node gains or loses its read lease, and of unapplied entries. Default: none. */
  readonly leaseReader?: LeaseReader;

  /** Maximum size of a proposal. At most 48 MiB, so that it fits into a frame. Default 16 MiB. */
  readonly maxProposalBytes?: number;
  /** Maximum number of pending proposals. Further ones fail with `busy`. Default 16384. */
  readonly maxPendingProposals?: number;
  /** Maximum size of the leader's uncommitted entries. Further proposals fail with `busy`. Default 64 MiB. */
  readonly maxUncommittedBytes?: number;
  /** Maximum number of pending `readBarrier` calls. Further ones fail with `busy`. Default 65536. */
  readonly maxPendingReads?: number;
  /** Time after which a pending proposal fails with `unknown-outcome`, in milliseconds. Default 10000. */
  readonly proposalTimeoutMs?: number;
  /**
   * Replaces `proposalTimeoutMs` for proposals that are in flight when this node loses leadership. Such proposals can
   * still be applied or overwritten. Default two election timeouts.
   */
  readonly outcomeTimeoutMs?: number;
  /** Time after which a pending read barrier fails with `no-leader`, in milliseconds. Default 2000. */
  readonly readTimeoutMs?: number;

  /** Maximum size of the entries in one message, at most 1 MiB. A larger entry is sent alone. Default 1 MiB. */
  readonly maxMessageBytes?: number;
  /** Maximum number of unacknowledged append messages per follower. Default 128. */
  readonly maxInflightMessages?: number;
  /**
   * Maximum size of the unacknowledged messages to one follower. A value below `maxMessageBytes` is raised to it.
   * Default 16 MiB.
   */
  readonly maxInflightBytes?: number;
  /** Maximum size of the committed entries that are waiting to be applied. Default 8 MiB. */
  readonly maxApplyingBytes?: number;
  /**
   * Maximum size of the unapplied entries in the log. Above it, a follower rejects entries. This limits the log of a
   * node that applies entries more slowly than they are written. The log can exceed this limit by the entries that are
   * in flight or being applied. Default 128 MiB.
   */
  readonly maxUnappliedBytes?: number;
  /** Time spent applying entries before yielding to the event loop, in milliseconds. Default 5. */
  readonly applySliceMs?: number;

  /**
   * Number of applied entries that are kept for slow followers. An in-memory log keeps fewer if the state is small.
   * Default 10000.
   */
  readonly trailingEntries?: number;
  /**
   * Maximum size of the applied entries that are kept. More may be kept for a follower that is receiving a snapshot.
   * Default 64 MiB.
   */
  readonly trailingBytes?: number;
  /**
   * How much of an in-memory log is retained for a follower that is receiving a snapshot. Only takes effect above
   * `trailingBytes`. Default 0.
   */
  readonly catchUpBytes?: number;
  /**
   * On durable storage, a snapshot is written once the log has grown by this many bytes, or by an eighth of the state's
   * size if that is larger. Default 64 MiB.
   */
  readonly snapshotLogBytes?: number;
  /** On durable storage, a snapshot is also written after this many applied entries. Default 100000. */
  readonly snapshotEntries?: number;
  /** Size of a snapshot chunk, at most 256 KiB. Default 256 KiB. */
  readonly snapshotChunkBytes?: number;
  /** Maximum number of unacknowledged snapshot chunks. Default 8. */
  readonly snapshotWindow?: number;
  /** Time without progress after which a snapshot transfer is cancelled, in milliseconds. Default 30000. */
  readonly snapshotTimeoutMs?: number;
  /** Maximum number of entries that a learner can be behind when it is promoted. Default 256. (Thesis §4.2.1) */
  readonly maxPromotionLag?: number;

  /** Default: the system clock. */
  readonly clock?: Clock;
  /** Default: the system random number generator. */
  readonly random?: Random;
  /** Default: no logging. */
  readonly logger?: Logger;
  /** Runs `run` after all pending events, in the order of the calls. For simulations. Default `setImmediate`. */
  readonly defer?: (run: () => void) => void;
}

/** The options with defaults applied. */
export type ResolvedOptions<Reply> = Required<Omit<RaftNodeOptions<Reply>, 'bootstrap'>> &
  Pick<RaftNodeOptions<Reply>, 'bootstrap'>;

const noop = (): void => {};
const noReader: LeaseReader = { count: () => noop, open: noop, close: noop };

const kibibyte = 1024;
const mebibyte = 1024 * kibibyte;

/** The default `leaseMs`, as a fraction of the shortest election timeout. */
const defaultLeaseFraction = 0.75;
/** The default `followerLeaseMs`, as a fraction of `leaseMs`. */
const defaultFollowerLeaseFraction = 0.375;

/**
 * Validates the options and applies defaults. Throws a `TypeError` that names the invalid option, its value and the
 * allowed range.
 */
export function resolveOptions<Reply>(options: RaftNodeOptions<Reply>): ResolvedOptions<Reply> {
  for (const name of ['storage', 'transport', 'stateMachine'] as const)
    if (typeof options[name] !== 'object' || options[name] === null)
      throw new TypeError(`${name} must be an object, got ${String(options[name])}`);
  const integerOption = (
    name: IntegerOption<Reply>,
    defaultValue: number,
    min: number,
    max = Number.MAX_SAFE_INTEGER,
  ): number => {
    const value = options[name] ?? defaultValue;
    if (!Number.isSafeInteger(value) || value < min || value > max)
      throw new TypeError(`${name} must be an integer from ${min} to ${max}, got ${String(value)}`);
    return value;
  };
  const tickMs = integerOption('tickMs', 50, 1, 60_000);
  const heartbeatTicks = integerOption('heartbeatTicks', 2, 1, 1000);
  const electionTicks = integerOption('electionTicks', 10, heartbeatTicks + 1, 10_000);
  const longestLeaseMs = (electionTicks - 1) * tickMs;
  const leaseMs = integerOption(
    'leaseMs',
    Math.min(longestLeaseMs, Math.ceil(electionTicks * tickMs * defaultLeaseFraction)),
    1,
    longestLeaseMs,
  );
  return {
    // The ID is required, so its default is deliberately out of range.
    id: integerOption('id', 0, 1, 2 ** 52 - 1),
    storage: options.storage,
    transport: options.transport,
    stateMachine: options.stateMachine,
    ...(options.bootstrap === undefined ? {} : { bootstrap: options.bootstrap }),
    hasWitness: options.hasWitness ?? false,
    acceptsTerm: options.acceptsTerm ?? (() => true),
    tickMs,
    heartbeatTicks,
    electionTicks,
    leaseMs,
    followerLeaseMs: integerOption(
      'followerLeaseMs',
      Math.floor(defaultFollowerLeaseFraction * leaseMs),
      0,
      Math.floor(leaseMs / leaseMargin),
    ),
    leaseReader: options.leaseReader ?? noReader,
    maxProposalBytes: integerOption('maxProposalBytes', 16 * mebibyte, 1, 48 * mebibyte),
    maxPendingProposals: integerOption('maxPendingProposals', 16_384, 1),
    maxUncommittedBytes: integerOption('maxUncommittedBytes', 64 * mebibyte, 1),
    maxPendingReads: integerOption('maxPendingReads', 65_536, 1),
    proposalTimeoutMs: integerOption('proposalTimeoutMs', 10_000, 1),
    outcomeTimeoutMs: integerOption('outcomeTimeoutMs', 2 * electionTicks * tickMs, 1),
    readTimeoutMs: integerOption('readTimeoutMs', 2000, 1),
    maxMessageBytes: integerOption('maxMessageBytes', mebibyte, 1, mebibyte),
    maxInflightMessages: integerOption('maxInflightMessages', 128, 1),
    maxInflightBytes: integerOption('maxInflightBytes', 16 * mebibyte, 1),
    maxApplyingBytes: integerOption('maxApplyingBytes', 8 * mebibyte, 1),
    maxUnappliedBytes: integerOption('maxUnappliedBytes', 128 * mebibyte, 1),
    applySliceMs: integerOption('applySliceMs', 5, 1),
    trailingEntries: integerOption('trailingEntries', 10_000, 0),
    trailingBytes: integerOption('trailingBytes', 64 * mebibyte, 0),
    catchUpBytes: integerOption('catchUpBytes', 0, 0),
    snapshotLogBytes: integerOption('snapshotLogBytes', 64 * mebibyte, 1),
    snapshotEntries: integerOption('snapshotEntries', 100_000, 1),
    snapshotChunkBytes: integerOption('snapshotChunkBytes', 256 * kibibyte, 1, 256 * kibibyte),
    snapshotWindow: integerOption('snapshotWindow', 8, 1, 1024),
    snapshotTimeoutMs: integerOption('snapshotTimeoutMs', 30_000, 1),
    maxPromotionLag: integerOption('maxPromotionLag', 256, 0),
    clock: options.clock ?? systemClock,
    random: options.random ?? systemRandom,
    logger: options.logger ?? silentLogger,
    defer: options.defer ?? ((run) => void setImmediate(run)),
  };
}

/** Names of the options that take a number. */
type IntegerOption<Reply> = {
  [Name in keyof RaftNodeOptions<Reply>]-?: NonNullable<RaftNodeOptions<Reply>[Name]> extends number ? Name : never;
}[keyof RaftNodeOptions<Reply>];
