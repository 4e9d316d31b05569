import type { Change } from '../core/record/change.ts';
import { type Claim, Locks } from '../locks/locks.ts';
import type { PeerWatch } from '../locks/peer-watch.ts';
import { type LeaseMessage, LeaseOutcome, LeaseType, LeaseWait, tierLeasePrefix } from './lease.ts';
import { Retries, type RetriesOptions } from './retries.ts';

export interface LeaseCoordinatorOptions extends RetriesOptions {
  readonly node: string;
  /** Tracks which peers have stopped responding. */
  readonly watch: PeerWatch;
  /** Sends a reply. The requester may be this node. */
  readonly send: (to: string, message: LeaseMessage) => void;
  /** The fresh value of a key as a record, if this node holds one. */
  readonly recordOf: (space: string, key: string) => Change | undefined;
}

interface LeaseClaim extends Claim {
  /** Whether the claimant has an older value to fall back on if the fill fails. */
  readonly isRefresh: boolean;
  /** Whether a fill failed while this claim was waiting. */
  hasSeenFailure?: boolean;
}

const maxLeases = 100_000;

/**
 * Grants the leases on the keys that this node coordinates, one at a time for each key. `fill-leases.ts` requests them.
 *
 * If the holder's filler fails, the next node gets the lease, because the failure may be specific to the holder. A node
 * waits for at most two failures, and then runs its own filler.
 */
export class LeaseCoordinator {
  readonly #options: LeaseCoordinatorOptions;
  readonly #leases: Locks<LeaseClaim>;
  /** Refreshes that have failed on any node. */
  readonly #retries: Retries;
  #isClosed = false;

  constructor(options: LeaseCoordinatorOptions) {
    this.#options = options;
    this.#retries = new Retries(options);
    this.#leases = new Locks({
      ...options,
      grant: ({ peer, id }) => options.send(peer, { type: LeaseType.grant, id }),
      // The holder's database connection may be hanging. Let one more node try before the callers time out.
      onSlow: ({ space, key }) => {
        const [next] = this.#waitingFills(space, key);
        if (next !== undefined) this.#allowUnleasedFill(next);
      },
      onExpired: ({ space, key }) => this.#endLeaseAndReply(space, key, LeaseOutcome.fillAlone),
    });
  }

  /** Reports the live members other than this node. */
  setPeers(peers: readonly string[]): void {
    this.#leases.setPeers(peers);
  }

  /** The node that holds the lease on a key. */
  holderOf(space: string, key: string): string | undefined {
    return this.#leases.holder(space, key)?.peer;
  }

  /** Ends all leases. Later requesters fill without one. */
  close(): void {
    this.#isClosed = true;
    this.#leases.close();
    this.#retries.clear();
  }

  /** Reports that a value has arrived. Waiting nodes then receive it, even if the lease's release message was lost. */
  onValueStored(space: string, key: string): void {
    if (this.#leases.size === 0) return;
    const holder = this.#leases.holder(space, key);
    if (holder !== undefined) this.onRelease(holder.peer, space, key, LeaseOutcome.stored);
  }

  /** Handles a lease request: grants, queues or denies it, or replies with the cached value. */
  onRequest(from: string, { id, space, key, leaseMs, wait }: LeaseMessage & { type: typeof LeaseType.ask }): void {
    const isRefresh = wait === LeaseWait.refresh;
    const claim = { peer: from, id, space, key, leaseMs, isRefresh };
    const respond = (outcome: LeaseOutcome, record?: Change): void =>
      this.#options.send(from, { type: LeaseType.done, id, outcome, record });
    if (this.#isClosed) {
      respond(LeaseOutcome.fillAlone);
      return;
    }
    const holder = this.#leases.holder(space, key);
    if (holder !== undefined) {
      // If the holder asks again, its previous release was lost, or this request is a late duplicate.
      if (holder.peer === from) this.#leases.renew(claim);
      else if (wait === LeaseWait.yes) this.#leases.claim(claim);
      else respond(LeaseOutcome.passOn);
      return;
    }
    const { recordOf, node } = this.#options;
    if (isRefresh && !this.#retries.mayTry(space, key)) {
      respond(LeaseOutcome.passOn);
      return;
    }
    // The asking node may have missed or evicted the value. A refresh needs a new one.
    const record = isRefresh || from === node ? undefined : recordOf(space, key);
    if (record !== undefined) respond(LeaseOutcome.stored, record);
    else if (this.#leases.size < maxLeases) this.#leases.claim(claim);
    // The table is full, so let the node fill without tracking its lease.
    else this.#options.send(from, { type: LeaseType.grant, id });
  }

  /** Handles the end of a fill. A failure passes the lease on, and other outcomes end all waits. */
  onRelease(from: string, space: string, key: string, outcome: LeaseOutcome): void {
    const holder = this.#leases.holder(space, key);
    if (holder?.peer !== from) return;
    if (outcome === LeaseOutcome.passOn) {
      if (holder.isRefresh) this.#retries.recordFailure(space, key);
      for (const claim of this.#waitingFills(space, key)) {
        if (claim.hasSeenFailure) this.#allowUnleasedFill(claim);
        claim.hasSeenFailure = true;
      }
      // Pass the lease to the next waiting node.
      this.#leases.release(space, key, from, holder.id);
      return;
    }
    this.#retries.recordSuccess(space, key);
    this.#endLeaseAndReply(space, key, outcome);
  }

  /**
   * Returns the waiting claims that may proceed without the lease. Second-tier writes never may, because they must be
   * serialized.
   */
  #waitingFills(space: string, key: string): LeaseClaim[] {
    return space.startsWith(tierLeasePrefix) ? [] : this.#leases.waitingClaims(space, key);
  }

  /** Lets a waiting node fill without the lease. */
  #allowUnleasedFill({ space, key, peer, id }: LeaseClaim): void {
    this.#leases.release(space, key, peer, id);
    this.#options.send(peer, { type: LeaseType.done, id, outcome: LeaseOutcome.fillAlone, record: undefined });
  }

  /** Ends a key's lease, and sends the outcome to all waiting nodes, with the value if one was stored. */
  #endLeaseAndReply(space: string, key: string, outcome: LeaseOutcome): void {
    const waitingClaims = this.#leases.end(space, key);
    const record =
      waitingClaims.length > 0 && outcome === LeaseOutcome.stored ? this.#options.recordOf(space, key) : undefined;
    for (const { peer, id } of waitingClaims) this.#options.send(peer, { type: LeaseType.done, id, outcome, record });
  }
}
