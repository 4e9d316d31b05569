import { assert } from '#base';
import { RaftError } from '../errors.ts';

/** The queue is only copied to reclaim space once it starts with more than this many empty slots. */
const minReclaimedSlots = 1024;

/** A proposal whose entry is in the log and not applied yet. */
export interface PendingProposal<Reply> {
  readonly index: number;
  readonly term: number;
  readonly proposedAtMs: number;
  /** Time at which the proposal fails. */
  expiresAtMs: number;
  readonly resolve: (reply: Reply) => void;
  readonly reject: (error: RaftError) => void;
  /** True once resolved or rejected. An aborted proposal stays in the queue until its index is applied. */
  isSettled: boolean;
}

/**
 * The proposals of this node that are in a log and not applied yet. The entry that is applied at an index settles the
 * proposals for this index. If the term is the same, it is the proposed entry; otherwise the proposal was lost.
 *
 * Only an *applied* entry proves that a proposal was lost. An overwritten entry may still exist in the log of another
 * node, and be committed there (Raft §5.4.2, figure 8).
 *
 * While this node is leader, its proposals are a queue in order of index: adding and settling are O(1), amortized. When
 * its leadership ends, the remaining ones move to a map by index. They stay there until they are applied or expire.
 */
export class PendingProposals<Reply> {
  /** The proposals of the current leadership, starting at `#head`. Earlier slots are empty. */
  #queue: (PendingProposal<Reply> | undefined)[] = [];
  #head = 0;
  /** Proposals from earlier terms in which this node was leader. Several can have the same index. */
  readonly #orphans = new Map<number, PendingProposal<Reply>[]>();
  #orphanCount = 0;
  #appliedTerm = 0;

  /** Number of pending proposals. */
  get size(): number {
    return this.#queue.length - this.#head + this.#orphanCount;
  }

  /** Adds a proposal, and calls `resolve` or `reject` exactly once. Pass the result to `abort` to cancel it. */
  add(
    index: number,
    term: number,
    proposedAtMs: number,
    expiresAtMs: number,
    resolve: (reply: Reply) => void,
    reject: (error: RaftError) => void,
  ): PendingProposal<Reply> {
    const last = this.#queue[this.#queue.length - 1];
    assert(last === undefined || last.index < index, 'proposal indexes must increase');
    const pending = { index, term, proposedAtMs, expiresAtMs, resolve, reject, isSettled: false };
    this.#queue.push(pending);
    return pending;
  }

  /** Rejects a proposal early. It stays in the queue. */
  abort(pending: PendingProposal<Reply>, error: RaftError): void {
    fail(pending, error);
  }

  /**
   * Call it when the leadership ends. Pending entries may still be applied. The proposals expire at `expiresAtMs`, if
   * that is finite.
   */
  onLeadershipEnded(expiresAtMs: number): void {
    while (this.#head < this.#queue.length) {
      const pending = this.#shift();
      if (Number.isFinite(expiresAtMs)) pending.expiresAtMs = expiresAtMs;
      const others = this.#orphans.get(pending.index);
      if (others === undefined) this.#orphans.set(pending.index, [pending]);
      else others.push(pending);
      this.#orphanCount++;
    }
    this.#queue = [];
    this.#head = 0;
  }

  /**
   * Settles the proposals at `index`, after an entry of `term` was applied there with the result `reply`. If this entry
   * was proposed here, returns the time of the proposal, else undefined.
   */
  onApplied(index: number, term: number, reply: Reply): number | undefined {
    let proposedAtMs: number | undefined;
    if (this.#orphanCount > 0) proposedAtMs = this.#settleOrphans(index, term, reply);
    // Entries from earlier terms can no longer be applied. Fail those proposals now, because an idle cluster might
    // never reach their indexes.
    if (term > this.#appliedTerm)
      this.#failWhere(
        (pending) => pending.term < term && pending.index > index,
        (at) => new RaftError('lost', `term ${term} began before index ${at}: the proposal was not applied`),
      );
    this.#appliedTerm = term;
    const head = this.#queue[this.#head];
    if (head === undefined || head.index > index) return proposedAtMs;
    if (head.index !== index) assert(false, `index ${index} was applied while index ${head.index} was still pending`);
    return settle(this.#shift(), term, reply) ?? proposedAtMs;
  }

  /** Rejects all proposals up to `index`. A snapshot contains their entries, so their results are unknown. */
  onSnapshotInstalled(index: number): void {
    this.#failWhere(
      (pending) => pending.index <= index,
      (at) => new RaftError('unknown-outcome', `index ${at} was applied as part of a snapshot`),
    );
  }

  /** Rejects expired proposals. */
  expire(nowMs: number, createError: (index: number) => RaftError): void {
    this.#failWhere((pending) => pending.expiresAtMs <= nowMs, createError);
  }

  /** Rejects all proposals. */
  failAll(createError: (index: number) => RaftError): void {
    this.#failWhere(() => true, createError);
  }

  #failWhere(matches: (pending: PendingProposal<Reply>) => boolean, createError: (index: number) => RaftError): void {
    for (const [index, orphans] of this.#orphans) {
      const remainingOrphans = orphans.filter((pending) => !matches(pending));
      if (remainingOrphans.length === orphans.length) continue;
      this.#orphanCount -= orphans.length - remainingOrphans.length;
      if (remainingOrphans.length === 0) this.#orphans.delete(index);
      else this.#orphans.set(index, remainingOrphans);
      for (const pending of orphans) if (matches(pending)) fail(pending, createError(index));
    }
    // Indexes and expiry times both increase in the queue, so matching proposals are at its start.
    for (;;) {
      const oldest = this.#queue[this.#head];
      if (oldest === undefined || !matches(oldest)) return;
      fail(this.#shift(), createError(oldest.index));
    }
  }

  /** Like `onApplied`, for `#orphans` only. */
  #settleOrphans(index: number, term: number, reply: Reply): number | undefined {
    const orphans = this.#orphans.get(index);
    if (orphans === undefined) return undefined;
    this.#orphans.delete(index);
    this.#orphanCount -= orphans.length;
    let proposedAtMs: number | undefined;
    for (const orphan of orphans) proposedAtMs = settle(orphan, term, reply) ?? proposedAtMs;
    return proposedAtMs;
  }

  #shift(): PendingProposal<Reply> {
    const head = this.#queue[this.#head]!;
    this.#queue[this.#head++] = undefined;
    if (this.#head > minReclaimedSlots && this.#head * 2 > this.#queue.length) {
      this.#queue = this.#queue.slice(this.#head);
      this.#head = 0;
    }
    return head;
  }
}

/**
 * Resolves the proposal if the applied entry has its term, and returns when it was proposed. Otherwise, rejects it as
 * lost and returns undefined.
 */
function settle<Reply>(pending: PendingProposal<Reply>, term: number, reply: Reply): number | undefined {
  if (pending.term !== term) {
    const message = `another entry, of term ${term}, was applied at index ${pending.index}: the proposal of term ${pending.term} was not applied`;
    fail(pending, new RaftError('lost', message));
    return undefined;
  }
  if (!pending.isSettled) {
    pending.isSettled = true;
    pending.resolve(reply);
  }
  return pending.proposedAtMs;
}

function fail<Reply>(pending: PendingProposal<Reply>, error: RaftError): void {
  if (pending.isSettled) return;
  pending.isSettled = true;
  pending.reject(error);
}
