import type { Clock } from '#base';
import { isVoter } from '../core/configuration.ts';
import { type ConfState, type Entry, EntryType, type ReadState, Role } from '../core/message.ts';
import type { RawNode } from '../core/raw-node.ts';
import type { LeaseMoment } from './lease.ts';

/**
 * Implemented by an application that reads its state machine under this node's lease, possibly from other threads.
 *
 * An entry is "counted" from the call to `count` until it is applied or replaced. While the lease is open, every
 * committed entry is either applied on this node or counted. A read is therefore linearizable if no counted entry
 * modifies the data that it reads.
 */
export interface LeaseReader {
  /**
   * Registers an entry before this node stores, acknowledges or sends it. The returned function is called when the
   * entry is applied or replaced.
   */
  count(entry: Entry): () => void;
  /**
   * Opens the lease until either clock reaches `until`. Reads after the monotonic time `renewAtMs` should call
   * `RaftNode.renewLease`.
   */
  open(until: LeaseMoment, renewAtMs: number): void;
  close(): void;
}

export interface ReadLeaseOptions {
  readonly clock: Clock;
  readonly leaseReader: LeaseReader;
  /** The lease durations for a leader and for a follower, in milliseconds. */
  readonly leaseMs: number;
  readonly followerLeaseMs: number;
  readonly core: () => RawNode;
  /** The members as of the last applied entry. */
  readonly members: () => ConfState;
  /** Starts a round of ReadIndex in this turn. */
  readonly startRound: () => void;
}

/** A ReadIndex round that requested a lease. */
interface Request {
  /** The number that identifies the round. */
  readonly context: number;
  readonly until: LeaseMoment;
  readonly renewAtMs: number;
  /** The index that must be applied before the lease opens. Undefined until the lease is granted. */
  index: number | undefined;
}

/** Minimum time between two requests for a lease, in milliseconds. */
const retryMs = 10;

const expired: LeaseMoment = { monotonicMs: Number.NEGATIVE_INFINITY, wallMs: Number.NEGATIVE_INFINITY };

/**
 * Lets a voter read its state machine without contacting other nodes (docs/design/reads.md#leases-of-followers). A
 * confirmed ReadIndex round becomes a lease for the requesting node, measured from when the request was sent.
 *
 * To see why this is safe, consider a write that a client observed before the read began, and that is therefore
 * committed:
 *
 * - If the write was in the leader's log at the grant, this node has applied it, because the lease opens only after
 *   those entries are applied. Waiting for the read index would not suffice: this node may have reported an uncommitted
 *   entry as counted, and then lost it in a crash.
 * - If the same leader appended the write later, it committed the write only after this process had reported or
 *   acknowledged it (see `LeaseGrants`). The write is therefore applied or counted.
 * - No other leader has committed it. Every quorum contains a node that refuses to vote during the lease, or this node,
 *   which closes the lease before it votes.
 *
 * The only member of a cluster needs neither a clock nor counts, because no one sees its writes before it has applied
 * them.
 */
export class ReadLease {
  readonly #options: ReadLeaseOptions;
  #until = expired;
  #renewAtMs = Number.NEGATIVE_INFINITY;
  #isRenewalPending = false;
  #lastRequestAtMs = Number.NEGATIVE_INFINITY;
  /** Oldest first. Invariant: all requests were made in `#term`, under the current membership. */
  #requests: Request[] = [];
  #term = 0;
  /** The last term in which this node started a leadership transfer. */
  #renouncedTerm = 0;
  /** Entries are counted until this time, by which all requested leases will have expired. */
  #countsUntilMs = Number.NEGATIVE_INFINITY;
  /** The counted entries that have not been applied yet, in log order. `end` stops counting an entry. */
  readonly #countedEntries: { readonly index: number; readonly end: () => void }[] = [];
  /** Entries up to this index might not have been counted, so a lease cannot open until they are applied. */
  #lastUncountedIndex = 0;

  constructor(options: ReadLeaseOptions) {
    this.#options = options;
  }

  get isOpen(): boolean {
    const { clock } = this.#options;
    return clock.monotonicMs() < this.#until.monotonicMs && clock.wallMs() < this.#until.wallMs;
  }

  /** Whether the leader may be waiting to hear that this follower has counted its entries. */
  get hasCountedEntries(): boolean {
    return this.#countedEntries.length > 0;
  }

  /** Requests a lease, unless more than half of the current lease remains. */
  renew(): void {
    const { clock, core, members, startRound } = this.#options;
    const nowMs = clock.monotonicMs();
    if (this.#isRenewalPending || nowMs - this.#lastRequestAtMs < retryMs) return;
    if (nowMs < this.#renewAtMs && this.isOpen) return;
    if (!isVoter(members(), core().id) || core().term === this.#renouncedTerm) return;
    this.#isRenewalPending = true;
    startRound();
  }

  /**
   * Records a lease request for the ReadIndex round `context`, if `renew` asked for one, and starts counting entries.
   * Returns the lease length to request, in milliseconds, or 0 for no lease.
   */
  beginRequest(context: number): number {
    if (!this.#isRenewalPending) return 0;
    this.#isRenewalPending = false;
    const { clock, core, leaseMs, followerLeaseMs } = this.#options;
    if (core().term === this.#renouncedTerm) return 0;
    const configuredLeaseMs = core().role === Role.leader ? leaseMs : followerLeaseMs;
    const lengthMs = this.#isAlone() ? Number.POSITIVE_INFINITY : configuredLeaseMs;
    const nowMs = clock.monotonicMs();
    const until = { monotonicMs: nowMs + lengthMs, wallMs: clock.wallMs() + lengthMs };
    this.#lastRequestAtMs = nowMs;
    this.#countsUntilMs = Math.max(this.#countsUntilMs, nowMs + configuredLeaseMs);
    this.#requests = this.#requests.filter((request) => request.until.monotonicMs > nowMs);
    this.#requests.push({ context, until, renewAtMs: nowMs + lengthMs / 2, index: undefined });
    return configuredLeaseMs;
  }

  /** Handles a confirmed round. A follower also needs the leader's grant, which `leaseIndex` indicates. */
  onReadState({ context, index, leaseIndex }: ReadState): void {
    const request = this.#requests.find((pending) => pending.context === context);
    if (!request || (leaseIndex === undefined && this.#options.core().role !== Role.leader)) return;
    request.index = Math.max(index, leaseIndex ?? 0);
  }

  /**
   * Counts new entries, or closes the lease if it cannot cover them. Call before they are stored, acknowledged or sent.
   */
  onEntries(entries: readonly Entry[]): void {
    const { clock, leaseReader } = this.#options;
    const countedEntries = this.#countedEntries;
    // Stop counting the entries that the new entries replace.
    while (countedEntries.length > 0 && countedEntries.at(-1)!.index >= entries[0]!.index) countedEntries.pop()!.end();
    // A membership change alters the quorums that the lease relies on.
    if (entries.some(({ type }) => type !== EntryType.normal)) return this.close();
    if (this.#isAlone()) return;
    if (clock.monotonicMs() >= this.#countsUntilMs) return this.close();
    for (const entry of entries) countedEntries.push({ index: entry.index, end: leaseReader.count(entry) });
  }

  /** Stops counting entries up to `applied`, and opens a granted lease that was waiting for them. */
  onApplied(applied: number): void {
    const countedEntries = this.#countedEntries;
    let count = 0;
    while (count < countedEntries.length && countedEntries[count]!.index <= applied) countedEntries[count++]!.end();
    if (count > 0) countedEntries.splice(0, count);
    if (this.#requests.length === 0) return;
    // Keep the lease closed until all uncounted entries are applied. The log may now end before the last of them.
    if (applied < Math.min(this.#lastUncountedIndex, this.#options.core().lastIndex)) return;
    const newestReady = this.#requests.findLastIndex(({ index }) => index !== undefined && index <= applied);
    if (newestReady < 0) return;
    const { until, renewAtMs } = this.#requests[newestReady]!;
    // This request supersedes all older requests.
    this.#requests.splice(0, newestReady + 1);
    this.#until = until;
    this.#renewAtMs = renewAtMs;
    this.#options.leaseReader.open(until, renewAtMs);
  }

  /**
   * Closes the lease if the term has changed, because the node may vote in the new term. Call it before sending any
   * message.
   */
  closeIfTermChanged(): void {
    const { term } = this.#options.core();
    if (term === this.#term) return;
    this.#term = term;
    this.close();
  }

  /** Disables the lease for the rest of `term`, like `Lease.renounce`. */
  renounce(term: number): void {
    this.#renouncedTerm = term;
    this.close();
  }

  /**
   * Closes the lease and discards pending requests. Entries remain counted, because another thread may have just seen
   * the lease as open.
   */
  close(): void {
    this.#lastUncountedIndex = this.#options.core().lastIndex;
    this.#requests.length = 0;
    if (this.#until === expired) return;
    this.#until = expired;
    this.#options.leaseReader.close();
  }

  #isAlone(): boolean {
    const { voters, learners, votersOutgoing } = this.#options.members();
    return voters.length + learners.length + votersOutgoing.length === 1 && this.#options.core().role === Role.leader;
  }
}
