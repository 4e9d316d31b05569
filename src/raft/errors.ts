import type { NodeId } from './core/message.ts';

/**
 * The error codes.
 *
 * | code | meaning | was the proposal applied? | what to do |
 * |---|---|---|---|
 * | `not-leader` | this node is not the leader; `leader` names it | no | send it to the leader |
 * | `no-leader` | this node knows no leader | no | try again soon |
 * | `handing-over` | leadership is being transferred to another node | no | try again soon, at the new leader if there is one |
 * | `busy` | a queue is full | no | try again later |
 * | `lost` | a leader of a later term has replaced the entry in the log | no | propose it again |
 * | `unknown-outcome` | leadership was lost, the node stopped, or the time limit passed while it was in flight | perhaps | read the state, or retry with a session |
 * | `aborted` | the caller's `AbortSignal` fired | perhaps | as above |
 * | `disk-full` | too many disks are full to commit entries; `full` names the nodes | no | free disk space; the cluster recovers automatically |
 * | `too-large` | an entry or a frame exceeds its limit | no | make it smaller |
 * | `refused` | the current configuration does not allow this membership change | no | see the message |
 * | `not-caught-up` | the learner lacks too many entries to be promoted | no | try again later |
 * | `stopped` | the node is stopping, or was never started | no | – |
 * | `corrupt` | invalid data from a peer or a disk; the message names the position | no | replace the disk or the peer |
 * | `foreign` | the data or lock belongs to another node, cluster or process | no | use another directory |
 * | `io` | the disk or a connection failed; a disk failure stops the node | perhaps | replace the disk |
 * | `internal` | an invariant is violated, or a listener threw; the node has stopped | perhaps | report it |
 * | `state-machine` | `apply` or `restore` threw; the node has stopped | perhaps | see the message, and `cause` |
 */
export type RaftErrorCode =
  | 'not-leader'
  | 'no-leader'
  | 'handing-over'
  | 'busy'
  | 'lost'
  | 'unknown-outcome'
  | 'aborted'
  | 'disk-full'
  | 'too-large'
  | 'refused'
  | 'not-caught-up'
  | 'stopped'
  | 'corrupt'
  | 'foreign'
  | 'io'
  | 'state-machine'
  | 'internal';

/** Additional properties of a `RaftError`. */
export interface RaftErrorDetails {
  readonly leader?: NodeId;
  readonly full?: readonly NodeId[];
  readonly silent?: readonly NodeId[];
  readonly reason?: 'locked' | 'state-lost';
  readonly cause?: unknown;
}

/** The class of all errors of this package, except for invalid options, which throw a `TypeError`. */
export class RaftError extends Error {
  override readonly name = 'RaftError';
  readonly code: RaftErrorCode;
  /** The leader, if `code` is `not-leader`. */
  readonly leader: NodeId | undefined;

  /** The nodes with full disks, if `code` is `disk-full` and they are known. */
  readonly full: readonly NodeId[];
  /** For `disk-full`: the voters that have not responded to the leader for an election timeout. */
  readonly silent: readonly NodeId[];
  /**
   * Refines `code`:
   * - `locked` (with `foreign`): a running process holds the directory lock.
   * - `state-lost` (with `state-machine`): an incomplete snapshot overwrote the state, and no other snapshot arrived.
   */
  readonly reason: 'locked' | 'state-lost' | undefined;

  constructor(code: RaftErrorCode, message: string, details: RaftErrorDetails = {}) {
    super(message, details.cause === undefined ? undefined : { cause: details.cause });
    this.code = code;
    this.reason = details.reason;
    this.leader = details.leader;
    this.full = details.full ?? [];
    this.silent = details.silent ?? [];
  }
}

/** The message of a thrown value, for inclusion in another message, because logs often omit the `cause`. */
export function messageOf(thrown: unknown): string {
  return thrown instanceof Error ? thrown.message : String(thrown);
}

export function unknownFormatError(path: string, fileVersion: unknown, supportedVersion: number): RaftError {
  const problem = `${path} has format version ${String(fileVersion)}, but this program supports ${supportedVersion}`;
  return new RaftError('foreign', `${problem}; run the version that wrote it, or use another directory`);
}
