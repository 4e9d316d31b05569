import { QueueMap } from '#base';
import { fullKey } from '../core/memory/space.ts';
import type { Change } from '../core/record/change.ts';
import { maxSilenceMs } from '../locks/locks.ts';
import { ownerOf } from '../locks/owner.ts';
import { Requests } from '../locks/requests.ts';
import { encodeLease, type LeaseMessage, LeaseOutcome, LeaseType, type LeaseWait } from './lease.ts';
import { LeaseCoordinator, type LeaseCoordinatorOptions } from './lease-coordinator.ts';

export interface FillLeasesOptions extends Omit<LeaseCoordinatorOptions, 'send'> {
  readonly send: (to: string, bytes: Uint8Array, isUrgent: boolean) => void;
  /** Merges a record that a coordinator has sent. */
  readonly mergeRecord: (record: Change) => void;
}

/**
 * The outcome of a lease request:
 * - `granted`: this node runs the filler, and must then call `release`.
 * - `stored`, `empty`: another node's fill stored a value, or found none.
 * - `alone`: this node fills without a lease, because the coordinator is unresponsive or the result cannot be shared.
 * - `denied`: another node is filling the key, or a refresh failed recently.
 */
export type LeaseResponse = 'granted' | 'stored' | 'empty' | 'alone' | 'denied';

/** Number of completed requests that are remembered for `#releaseUnused`. */
const maxCompleted = 10_000;
/** How long a node waits for the coordinator's reply, in addition to the lease duration. */
const replyMarginMs = 1_000;
/** How many times a request is repeated within the time that a coordinator may stay silent. */
const repeatsPerSilence = 4;

/**
 * Lets one node at a time fill a key, which means running the `getOrSet` callback (the filler) to load its value. Each
 * key has a coordinator, the `owner`, that grants a lease for it. A refresh is a fill that replaces an existing value.
 *
 * Example: a and b miss k at the same time, and c coordinates it. Both ask c for the lease. a gets it, runs its filler,
 * sends the value to all, and releases the lease. c then sends the value to b.
 *
 * If something fails (a node dies, stops responding, or sees a different membership), a filler can run twice. It never
 * fails to run.
 */
export class FillLeases {
  readonly #options: FillLeasesOptions;
  #peers: readonly string[] = [];
  readonly #coordinator: LeaseCoordinator;
  readonly #requests: Requests<LeaseResponse>;
  /**
   * The coordinators that have granted the leases that this node holds. A key's coordinator changes when a peer joins,
   * leaves or stops responding, so two fills of one key can have different ones.
   */
  readonly #grantors = new Map<string, readonly string[]>();
  /** For each key, the latest request that has no reply yet. */
  readonly #openRequests = new Map<string, { readonly id: number; readonly owner: string }>();
  /** Recently completed requests, by ID. */
  readonly #completedRequests = new QueueMap<number, { readonly space: string; readonly key: string }>();
  #nextId = 1;

  constructor(options: FillLeasesOptions) {
    this.#options = options;
    this.#requests = new Requests(options);
    this.#coordinator = new LeaseCoordinator({ ...options, send: (to, message) => this.#send(to, message) });
  }

  /** Reports the live members other than this node. */
  setPeers(peers: readonly string[]): void {
    this.#peers = peers;
    this.#requests.setPeers(peers);
    this.#coordinator.setPeers(peers);
  }

  /** The coordinator of a key. Peers that have stopped responding are not chosen. */
  ownerOf(space: string, key: string): string {
    const { node, watch } = this.#options;
    return ownerOf(space, key, [node, ...this.#peers.filter((peer) => !watch.isSilent(peer))]);
  }

  /** The node that holds the lease on a key, if this node coordinates it. */
  holderOf(space: string, key: string): string | undefined {
    return this.#coordinator.holderOf(space, key);
  }

  /** Requests the lease on a key. Never rejects. */
  async acquire(space: string, key: string, leaseMs: number, wait: LeaseWait): Promise<LeaseResponse> {
    const owner = this.ownerOf(space, key);
    const id = this.#nextId++;
    const message = { type: LeaseType.ask, id, space, key, leaseMs, wait } as const;
    const silenceMs = maxSilenceMs(leaseMs);
    const qualifiedKey = fullKey(space, key);
    this.#openRequests.set(qualifiedKey, { id, owner });
    const response = await this.#requests.request({
      owner,
      id,
      send: () => this.#send(owner, message),
      limitMs: leaseMs + replyMarginMs,
      repeatMs: silenceMs / repeatsPerSilence,
      silenceMs,
      // The grant for a repetition of this request can arrive in the same read as the reply, before `await` resumes.
      onEnd: (reply) => {
        if (this.#openRequests.get(qualifiedKey)?.id === id) this.#openRequests.delete(qualifiedKey);
        if (reply === 'granted') {
          const grantors = this.#grantors.get(qualifiedKey) ?? [];
          if (!grantors.includes(owner)) this.#grantors.set(qualifiedKey, [...grantors, owner]);
        }
        this.#completedRequests.set(id, message);
        if (this.#completedRequests.size > maxCompleted)
          this.#completedRequests.delete(this.#completedRequests.oldestKey()!);
      },
    });
    return response ?? 'alone';
  }

  /**
   * Returns a lease that was granted to a request that has already ended. No fill would release it, so other nodes would
   * wait needlessly.
   */
  #releaseUnused(grantor: string, id: number): void {
    const request = this.#completedRequests.get(id);
    if (request === undefined) return;
    const { space, key } = request;
    const qualifiedKey = fullKey(space, key);
    // A release has no ID, so it would end the lease that a newer request is about to get. That request takes this one over.
    if (this.#openRequests.get(qualifiedKey)?.owner === grantor) return;
    if (this.#grantors.get(qualifiedKey)?.includes(grantor) !== true)
      this.#send(grantor, { type: LeaseType.release, space, key, outcome: LeaseOutcome.passOn });
  }

  /** Releases this node's lease on a key, and reports the fill's outcome. Send the stored value first. */
  release(space: string, key: string, outcome: LeaseOutcome): void {
    const qualifiedKey = fullKey(space, key);
    const grantors = this.#grantors.get(qualifiedKey) ?? [];
    this.#grantors.delete(qualifiedKey);
    for (const grantor of grantors) this.#send(grantor, { type: LeaseType.release, space, key, outcome });
  }

  /** Handles a lease message from a peer, or from this node if it is both requester and coordinator. */
  step(from: string, message: LeaseMessage): void {
    const { node, watch, mergeRecord } = this.#options;
    switch (message.type) {
      case LeaseType.ask:
        this.#coordinator.onRequest(from, message);
        return;
      case LeaseType.grant:
        if (from !== node) watch.answered(from);
        if (!this.#requests.settle(message.id, 'granted')) this.#releaseUnused(from, message.id);
        return;
      case LeaseType.done:
        if (from !== node) watch.answered(from);
        if (message.record !== undefined && from !== node) mergeRecord(message.record);
        this.#requests.settle(message.id, responses[message.outcome]);
        return;
      case LeaseType.release:
        this.#coordinator.onRelease(from, message.space, message.key, message.outcome);
        return;
    }
  }

  /** Ends all requests and leases. */
  close(): void {
    this.#requests.close();
    this.#coordinator.close();
  }

  /** Reports that a value has arrived, which ends the waits for it. */
  onValueStored(space: string, key: string): void {
    this.#coordinator.onValueStored(space, key);
  }

  #send(to: string, message: LeaseMessage): void {
    // A release must not overtake its value. A coordinator's reply contains the value, so it need not wait.
    const followsValue = message.type === LeaseType.release && message.outcome === LeaseOutcome.stored;
    if (to === this.#options.node) this.step(to, message);
    else this.#options.send(to, encodeLease(message), !followsValue);
  }
}

/** What each `LeaseOutcome` means to the requester. */
const responses: Readonly<Record<LeaseOutcome, LeaseResponse>> = {
  [LeaseOutcome.stored]: 'stored',
  [LeaseOutcome.passOn]: 'denied',
  [LeaseOutcome.empty]: 'empty',
  [LeaseOutcome.fillAlone]: 'alone',
};
