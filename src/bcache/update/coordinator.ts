import { pause, QueueSet } from '#base';
import type { Change } from '../core/record/change.ts';
import { isCounter } from '../core/record/counter.ts';
import type { Loader } from '../fill/loader.ts';
import { type Claim, idOf, Locks } from '../locks/locks.ts';
import { ownerOf } from '../locks/owner.ts';
import type { PeerWatch } from '../locks/peer-watch.ts';
import { Requests } from '../locks/requests.ts';
import type { Host } from '../node/host.ts';
import type { RunningFill } from '../replica/replica.ts';
import type { Tier } from '../tier/tier.ts';
import { withTimeout } from '../time/wait.ts';
import { type Candidates, candidatesOf } from './candidates.ts';
import { type Count, type Counted, incrementWithinLimit, peekCount } from './count.ts';
import { encodeUpdate, type UpdateMessage, UpdateType } from './message.ts';

export interface CoordinatorOptions {
  readonly host: Host;
  readonly watch: PeerWatch;
  readonly tier: Tier | undefined;
  readonly loader: Loader;
}

/** Permission to change a key. Its coordinator accepts one `write` per lock. */
export interface Lock {
  /** The node that coordinates the key and granted the lock. */
  readonly owner: string;
  readonly id: number;
  readonly space: string;
  readonly key: string;
  /** The stamp to assign to the update. A stamp is the cluster time that orders writes. */
  readonly stamp: number;
  /** Values with a lower stamp than this have been deleted. */
  readonly floor: number;
}

/** A node's request to update a key. */
interface UpdateClaim extends Claim {
  /** Stamp of the value that the node holds; 0 for none. */
  readonly known: number;
}

type Reply = Extract<UpdateMessage, { type: (typeof UpdateType)['locked' | 'written' | 'counted'] }>;

/** Delay before retrying a failed lock request, which gives the nodes time to agree on the membership. */
const lockRetryDelayMs = 50;
/** If the coordinator does not respond for this long, a node changes its own copy of the counter. */
const incrementTimeoutMs = 1_000;
/** Time limit for reading a counter from the second tier, which leaves time to reply before the requester gives up. */
const recoverTimeoutMs = incrementTimeoutMs / 2;
/** An increment's timeout is split across this many timers, so that one process pause cannot use all of it. */
const incrementTimerSteps = 4;
/** Interval at which a request is resent, in case a message was lost. */
const resendIntervalMs = 1_000;
/** Number of recent writes to remember in order to detect duplicate requests. */
const maxRecentWrites = 10_000;

/**
 * Lets one node at a time change a key. Each key has a coordinator that grants the lock and writes the new value
 * itself. A node that was paused therefore cannot overwrite a newer value after it has lost the lock.
 *
 * Example: a and b both add an item to the list k, which c coordinates. a gets the lock with the current list, and
 * sends the longer one to c. c writes it, and gives b the lock with this list. So both items are in the list at the
 * end.
 *
 * All nodes that know the same members choose the same coordinator, as for fills (`ownerOf`). A node refuses to
 * coordinate a key if it would choose another one. Two nodes coordinate a key only while they disagree on the
 * membership.
 */
export class Coordinator {
  readonly #options: CoordinatorOptions;
  readonly #host: Host;
  readonly #locks: Locks<UpdateClaim>;
  readonly #requests: Requests<Reply>;
  /** IDs of the locks that this node has requested or holds. */
  readonly #activeLockIds = new Set<number>();
  readonly #recentWriteIds = new QueueSet<string>();
  /**
   * The updates whose locks this node has granted, by their claims. Their keys are watched for removals, so that the
   * results are accepted despite their old stamps (`Replica.beginFill`).
   */
  readonly #activeUpdates = new Map<string, RunningFill>();
  /** The members eligible to coordinate keys. Reset whenever the membership changes. */
  #candidates: Candidates | undefined;
  #nextId: number;
  #isClosed = false;

  constructor(options: CoordinatorOptions) {
    this.#options = options;
    this.#host = options.host;
    const { peerId: node, reporter } = this.#host;
    const { clock, random } = this.#host.options;
    const { watch } = options;
    const grant = (claim: UpdateClaim): void => {
      this.#grant(claim).catch((error: unknown) => {
        this.#locks.release(claim.space, claim.key, claim.peer, claim.id);
        reporter.report(error, { namespace: claim.space, key: claim.key });
      });
    };
    const onEnd = ({ peer, id }: UpdateClaim): void => {
      this.#activeUpdates.get(idOf(peer, id))?.end();
      this.#activeUpdates.delete(idOf(peer, id));
    };
    this.#locks = new Locks({ node, clock, watch, grant, onEnd });
    this.#requests = new Requests({ node, clock, watch });
    // A restarted node must not reuse the request IDs of its previous run.
    this.#nextId = 1 + random.below(2 ** 40);
  }

  /** Reports the live members other than this node. */
  setPeers(peers: readonly string[]): void {
    this.#candidates = undefined;
    this.#requests.setPeers(peers);
    this.#locks.setPeers(peers);
  }

  /**
   * Acquires a key's lock, and merges the coordinator's current value. Returns undefined if the coordinator has left or
   * rejects the request. The caller can then retry, possibly with another coordinator.
   */
  async lock(space: string, key: string, leaseMs: number): Promise<Lock | undefined> {
    const { store, replicator } = this.#host.replica;
    const owner = this.ownerOf(space, key);
    const id = this.#nextId++;
    const slot = store.entries.findFresh(store.space(space), key);
    const knownStamp = slot < 0 ? 0 : store.entries.stampAt(slot);
    this.#activeLockIds.add(id);
    const message = { type: UpdateType.lock, id, space, key, known: knownStamp, leaseMs } as const;
    const reply = await this.#request(owner, message, UpdateType.locked, leaseMs);
    if (reply?.type !== UpdateType.locked) {
      this.release({ owner, id, space, key });
      await pause(this.#host.options.clock, lockRetryDelayMs);
      return undefined;
    }
    if (reply.record !== undefined) replicator.mergeOutOfSequence(reply.record);
    // Advance the clock, so that this node's later writes supersede the update.
    replicator.observe(reply.stamp);
    return { owner, id, space, key, stamp: reply.stamp, floor: reply.floor };
  }

  /**
   * Writes a record and releases the lock. Returns false if the lock was lost and nothing was written, or undefined if
   * the coordinator did not reply.
   */
  async write({ owner, id, space, key }: Lock, record: Change, timeoutMs: number): Promise<boolean | undefined> {
    const message = { type: UpdateType.write, id, space, key, record } as const;
    const reply = await this.#request(owner, message, UpdateType.written, timeoutMs);
    this.#activeLockIds.delete(id);
    return reply?.type === UpdateType.written ? reply.isWritten : undefined;
  }

  /** The node that holds a key's lock, if this node coordinates it. */
  holderOf(space: string, key: string): string | undefined {
    return this.#locks.holder(space, key)?.peer;
  }

  /** Releases a lock without writing. */
  release({ owner, id, space, key }: Pick<Lock, 'owner' | 'id' | 'space' | 'key'>): void {
    if (this.#activeLockIds.delete(id))
      this.#send(owner, { type: UpdateType.write, id, space, key, record: undefined });
  }

  /**
   * Changes a counter at its coordinator, so that no two callers get the same total. If the coordinator does not reply
   * in time, this node changes its own copy. Returns undefined if the value is not a number.
   */
  async count(spaceName: string, key: string, change: Count): Promise<Counted | undefined> {
    const { replica, peerId } = this.#host;
    const space = replica.store.space(spaceName);
    // A total only grows until it expires, so a request above the limit can be rejected without asking the coordinator.
    const current = peekCount(replica, space, key, change, this.#host.options.clock.monotonicMs());
    if (current === undefined || !current.isCounted) return current;
    const owner = this.ownerOf(spaceName, key);
    if (owner !== peerId && !this.#options.watch.isSilent(owner)) {
      const message = { type: UpdateType.count, id: this.#nextId++, space: spaceName, key, ...change } as const;
      const reply = await this.#request(owner, message, UpdateType.counted, incrementTimeoutMs);
      // A `leftMs` of 0 means that the value is not a number. See `#onCount`.
      if (reply?.type === UpdateType.counted) return reply.leftMs > 0 ? reply : undefined;
    }
    return this.#incrementLocally(spaceName, key, change);
  }

  /**
   * Processes a message. After `close`, requests are rejected immediately, so that no other node waits until this node
   * has left. A resent write that was already applied is still confirmed.
   */
  step(from: string, message: UpdateMessage): void {
    if (this.#isClosed) {
      const { type, id } = message;
      if (type === UpdateType.lock || type === UpdateType.write || type === UpdateType.count)
        this.#send(from, { type: UpdateType.written, id, isWritten: this.#recentWriteIds.has(idOf(from, id)) });
      return;
    }
    switch (message.type) {
      case UpdateType.lock:
        if (this.#isCoordinatorOf(message)) this.#locks.claim({ ...message, peer: from });
        else this.#send(from, { type: UpdateType.written, id: message.id, isWritten: false });
        return;
      case UpdateType.write:
        this.#onWrite(from, message);
        return;
      case UpdateType.count:
        this.#onCount(from, message).catch((error: unknown) => {
          // If the cache has closed meanwhile, `step` now sends a rejection.
          if (this.#isClosed) this.step(from, message);
          else this.#host.reporter.report(error, { namespace: message.space, key: message.key });
        });
        return;
      case UpdateType.locked: {
        const { id, space, key } = message;
        if (this.#activeLockIds.has(id)) this.#requests.settle(id, message);
        // The caller has given up, and its release message was lost. Release the lock again.
        else this.#send(from, { type: UpdateType.write, id, space, key, record: undefined });
        return;
      }
      case UpdateType.written:
      case UpdateType.counted:
        if (from !== this.#host.peerId) this.#options.watch.answered(from);
        this.#requests.settle(message.id, message);
        return;
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#requests.close();
    this.#locks.close();
  }

  /** Sends a request to the coordinator `owner`. Resolves with undefined if it leaves or does not reply in time. */
  #request(
    owner: string,
    message: UpdateMessage,
    replyType: Reply['type'],
    timeoutMs: number,
  ): Promise<Reply | undefined> {
    const isCount = message.type === UpdateType.count;
    return this.#requests.request({
      owner,
      id: message.id,
      send: () => this.#send(owner, message),
      // A coordinator rejects a request by replying with `written`.
      accepts: ({ type }) => type === replyType || type === UpdateType.written,
      limitMs: timeoutMs,
      repeatMs: isCount ? timeoutMs / incrementTimerSteps : resendIntervalMs,
      // Never resend an increment, which would be counted twice. Watch for an unresponsive coordinator, so that later
      // increments can skip it.
      ...(isCount ? { isRepeated: false, silenceMs: timeoutMs } : {}),
    });
  }

  #isCoordinatorOf({ space, key }: { readonly space: string; readonly key: string }): boolean {
    return this.ownerOf(space, key) === this.#host.peerId;
  }

  /** The node that coordinates a key. */
  ownerOf(space: string, key: string): string {
    const { peerId, network, replica } = this.#host;
    const { nowMs } = replica.replicator;
    if (this.#candidates === undefined || nowMs >= this.#candidates.untilMs)
      this.#candidates = candidatesOf(peerId, network.members(), nowMs);
    return ownerOf(space, key, this.#candidates.ids);
  }

  #send(to: string, message: UpdateMessage): void {
    // The messages of an update must not overtake its record, which the caller may read next.
    const isUrgent = message.type === UpdateType.count || message.type === UpdateType.counted;
    if (to === this.#host.peerId) this.step(to, message);
    else this.#host.network.send(to, encodeUpdate(message), isUrgent);
  }

  /** Tells a node that it has the lock, and sends the current value unless the node already holds it. */
  async #grant({ peer, id, space: spaceName, key, known: knownStamp }: UpdateClaim): Promise<void> {
    const { store, replicator } = this.#host.replica;
    const space = store.space(spaceName);
    // If the value was evicted, the lock holder will read it from the second tier, so finish any pending write first.
    const { tier } = this.#options;
    if (tier !== undefined && store.entries.findFresh(space, key) < 0) await tier.written(spaceName, key);
    if (!this.#locks.isHeldBy(spaceName, key, peer, id)) return;
    this.#host.advance();
    replicator.observe(knownStamp);
    if (!this.#activeUpdates.has(idOf(peer, id)))
      this.#activeUpdates.set(idOf(peer, id), this.#host.replica.beginFill(space, key));
    // A node that is still syncing must not serve values to peers, because they may have been deleted.
    const current = replicator.isSyncing ? undefined : store.recordOf(space, key);
    // Equal stamps mean the same value, except for a counter, whose copies can contain different increments.
    const peerHasValue = current?.stamp === knownStamp && !isCounter(current.tags);
    // Consider deletions but not evictions, because the requester may still hold a valid value that was evicted here.
    const deletionStamp = Math.max(space.tombstones.get(key)?.stamp ?? 0, space.cleared?.stamp ?? 0);
    const floor = current === undefined ? deletionStamp : 0;
    const record = peerHasValue || peer === this.#host.peerId ? undefined : current;
    this.#send(peer, { type: UpdateType.locked, id, space: spaceName, key, stamp: replicator.stamp(), floor, record });
  }

  /** Applies the holder's write and releases its lock. A message without a record only releases the lock. */
  #onWrite(from: string, { id, space, key, record }: Extract<UpdateMessage, { type: typeof UpdateType.write }>): void {
    const claimId = idOf(from, id);
    if (record !== undefined && this.#locks.isHeldBy(space, key, from, id) && this.#isCoordinatorOf(record)) {
      // Assure peers that the record is current, although it is stamped with the time at which the lock was granted.
      this.#activeUpdates.get(claimId)?.vouch();
      this.#host.replica.issue(record);
      // Send the record before granting the next lock, because the next holder needs it.
      this.#host.flush();
      this.#recentWriteIds.add(claimId);
      this.#recentWriteIds.trim(maxRecentWrites);
    }
    if (record !== undefined)
      this.#send(from, { type: UpdateType.written, id, isWritten: this.#recentWriteIds.has(claimId) });
    this.#locks.release(space, key, from, id);
    this.#host.changed();
  }

  async #onCount(from: string, message: Extract<UpdateMessage, { type: typeof UpdateType.count }>): Promise<void> {
    const result = await this.#incrementLocally(message.space, message.key, message);
    const notNumericResult = { total: 0, leftMs: 0, isCounted: false };
    this.#send(from, { type: UpdateType.counted, id: message.id, ...(result ?? notNumericResult) });
  }

  /** Increments a counter locally. If it is not in memory, checks the second tier first. */
  async #incrementLocally(spaceName: string, key: string, change: Count): Promise<Counted | undefined> {
    const { tier, loader } = this.#options;
    const { replica } = this.#host;
    const { clock } = this.#host.options;
    const { store } = replica;
    if (tier !== undefined && store.entries.findFresh(store.space(spaceName), key) < 0)
      await withTimeout(clock, recoverTimeoutMs, loader.recover(store.space(spaceName), key));
    const result = incrementWithinLimit(replica, store.space(spaceName), key, change, clock.monotonicMs());
    this.#host.changed();
    return result;
  }
}
