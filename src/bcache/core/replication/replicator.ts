// Replicates each node's records to all other nodes, over a network that may lose, repeat and reorder messages.
//
// Example: a sends its updates 1, 2 and 3, and the message with 2 is lost. b gets 3, sees that 2 is missing, and asks
// for it. If a has crashed meanwhile, b asks c.
//
// An origin is one run of a node, and an update is a numbered record that an origin has published. A position says how
// many updates of one origin a node has seen. A stamp is the cluster time that orders writes, and a dot is the cluster
// time at which a record was issued (`version.ts`). A full state is a copy of all records of a peer.

import { BytesError, unreachable } from '#base';
import type { Limits } from '../memory/budget.ts';
import type { Space } from '../memory/space.ts';
import type { Change } from '../record/change.ts';
import { clockErrorMs } from '../record/cluster-time.ts';
import { ReplicatorContext } from './context.ts';
import { tickDeparted } from './departed.ts';
import { beginFinalSync, isFinalSyncDone } from './final-sync.ts';
import {
  abortStateTransfer,
  receiveStateBusy,
  receiveStateMore,
  receiveStatePart,
  receiveStateRequest,
  requestChunk,
  sendChunks,
  tickStateTransfers,
} from './full-state.ts';
import { holdHistory, trimHistory } from './history.ts';
import { decodeMessage, type Message, MessageType } from './message.ts';
import { tickOverflow } from './overflow-period.ts';
import { advanceReadiness, becomeReady } from './readiness.ts';
import { receivePositions } from './receive-positions.ts';
import { pullAgain, receiveOutOfSequence, receivePull, receiveUpdates } from './receive-updates.ts';
import { limitSpace } from './refetch.ts';
import { flush, forward, publish, requestAllPositions, requestPositions, requestState, vouch } from './send.ts';
import { isAwaitingTopUp } from './top-up.ts';

/**
 * Replicates records to all nodes. The driver reports the time (`advance`), the peers (`setPeers`) and messages
 * (`step`), and carries out what `take` returns.
 *
 * Each node numbers its updates. A gap in the numbers shows immediately which updates are missing, and any node can
 * send them. Once a second, a node compares positions with a random peer. Nodes never compare values, so an eviction on
 * one node is not repaired by another.
 *
 * All functions work on one `ReplicatorContext` (`context.ts`):
 *
 * - `version.ts` decides which of two records wins, `cluster-time.ts` issues the stamps for that, `merge.ts` merges.
 * - `send.ts` sends updates and requests. `receive-updates.ts` and `receive-positions.ts` process incoming messages.
 * - `readiness.ts` decides when a new node has the data of its cluster, `final-sync.ts` when a closing node may leave.
 * - `voucher.ts` lets a node that has dropped tombstones accept old records.
 * - `top-up.ts` fetches more keys (a top-up) if a full state came from a peer that has evicted some.
 * - `refetch.ts` fetches dropped values again after a change of limits, and `history.ts` frees confirmed updates.
 * - `full-state.ts` syncs new and long-disconnected nodes, and `departed.ts` spreads the updates of departed nodes.
 *
 * Applications can reach this class through `Replica.replicator`, so its members keep their released names. Some
 * methods are named after the event that the driver reports: `recovered`, `connected` and `alone` are not predicates.
 */
export class Replicator extends ReplicatorContext {
  /** The origin of this node's records. */
  get origin(): string {
    return this.own.origin;
  }

  /** Cluster time, in milliseconds since 1970. */
  get nowMs(): number {
    return this.time.nowMs;
  }

  get hasPeers(): boolean {
    return this.peers.length > 0;
  }

  /** Whether this node is receiving a full state, or needs one because it is stale (see `#becomeStale`). */
  get isSyncing(): boolean {
    return this.receiver !== undefined || this.isStale;
  }

  /** Whether this node has all updates that its peers have mentioned. */
  get isComplete(): boolean {
    if (!this.isReady || this.isSyncing || isAwaitingTopUp(this)) return false;
    for (const { seen, latest } of this.positions.all()) if (seen < latest) return false;
    return true;
  }

  /** The number of origins whose updates this node is tracking, including its own. */
  get origins(): number {
    return this.positions.size;
  }

  /**
   * Reports the current time. Call it before handling each event. `suspendedMs` is the part of `monotonicMs` attributed
   * to machine suspension. It could be a local clock error instead, so it does not advance cluster time.
   */
  advance(wallMs: number, monotonicMs: number, suspendedMs = 0): void {
    // Treat a long process pause like a disconnection. `this.monotonicMs` is -1 before the first call.
    const isPaused = this.monotonicMs >= 0 && monotonicMs - this.monotonicMs > this.deletionDelayMs;
    this.monotonicMs = monotonicMs;
    this.time.advance(wallMs, monotonicMs - suspendedMs);
    if (isPaused) this.#becomeStale();
  }

  /** Issues a stamp that is higher than any that this node has seen. */
  stamp(): number {
    return this.time.stamp();
  }

  /** Reports a stamp read from a file or the second tier, so that this node's next stamp is higher. */
  observe(stamp: number): void {
    this.time.observe(stamp);
  }

  /**
   * Merges a record that did not arrive as a numbered update, such as a value in a reply to a lease or lock request.
   */
  mergeOutOfSequence(change: Change): void {
    receiveOutOfSequence(this, change);
  }

  /**
   * Call this after storing a record from the second tier, the external store behind the cache. Notes that this node
   * has the record without its update, so that it can forward the record if its origin departs.
   */
  recovered({ origin, dot }: Change): void {
    this.positions.receivedOutOfSequence(origin, dot);
  }

  /**
   * Publishes a record that this node has written or renewed, and already merged. Its dot (issue time) must be the
   * latest `stamp()`.
   */
  publish(change: Change): void {
    if (change.origin === this.origin) publish(this, change);
    else forward(this, change);
  }

  /**
   * Helps peers to accept a value that took a long time to compute, such as the result of a `getOrSet` callback. Call
   * it just before publishing that value.
   *
   * The value is stamped with the time at which its computation started. A peer that has since dropped tombstones
   * cannot tell whether the key was deleted meanwhile, and would reject it. This method sends this node's positions,
   * from which the peer can rule that out (`voucher.ts`).
   *
   * `updatesBefore` is what the counter `this.updates` (updates issued or received) was when the computation started.
   * If there were only a few updates since then, nothing is sent.
   */
  vouch(updatesBefore: number): void {
    vouch(this, updatesBefore);
  }

  /** Sends all published records as one message. */
  flush(): void {
    flush(this);
  }

  /** Reports the live members other than this node. */
  setPeers(peers: readonly string[]): void {
    // This node has lost its last peer. It must not forget tombstones, because old records will arrive on reconnection.
    if (peers.length === 0 && this.peers.length > 0) this.store.deletions.hashedTombstones.keepOverflow();
    if (this.peers.some((peer) => !peers.includes(peer))) holdHistory(this);
    this.peers = peers;
    // `receiver` is the incoming state transfer, and `donors` are the outgoing transfers.
    if (this.receiver !== undefined && !peers.includes(this.receiver.from)) abortStateTransfer(this);
    this.donors = this.donors.filter((donor) => peers.includes(donor.to));
    for (const stateByPeer of [this.requests, this.peerOrigins, this.peerReports, this.vouchers, this.refetches])
      for (const peer of stateByPeer.keys()) if (!peers.includes(peer)) stateByPeer.delete(peer);
    advanceReadiness(this);
  }

  /** Reports whether the transport is looking for other nodes. */
  setSearching(isSearching: boolean): void {
    this.isSearching = isSearching;
    advanceReadiness(this);
  }

  /** Call this when a peer has connected or reconnected. Starts an exchange of positions with that peer. */
  connected(peer: string): void {
    requestPositions(this, peer);
  }

  /**
   * Call this when the transport has found no other nodes. Marks this node as ready, because there is no data to wait
   * for.
   */
  alone(): void {
    becomeReady(this);
  }

  /** Gives a namespace its own limits. If values must be fetched again, `ready` is emitted once more. */
  limit(space: Space, limits: Limits): void {
    limitSpace(this, space, limits);
  }

  /** Reports that this node is closing. Keep driving it until `isFinalSyncDone`. */
  beginFinalSync(): void {
    beginFinalSync(this);
  }

  get isFinalSyncDone(): boolean {
    return isFinalSyncDone(this);
  }

  /** Frees the log and all transfers. Call `take` first, so that no published record is lost. */
  release(): void {
    this.log.release();
    this.donors = [];
    this.receiver = undefined;
  }

  /** Advances state transfers: sends the next chunk of each outgoing transfer, and requests the next incoming chunk. */
  pump(): void {
    sendChunks(this);
    requestChunk(this);
  }

  /** Runs timeouts, retries and the exchange of positions. Call it a few times a second. */
  tick(): void {
    flush(this);
    // `heardAtMs` is -1 until the first message from a peer.
    const isLongDisconnected = this.heardAtMs >= 0 && this.monotonicMs - this.heardAtMs > this.deletionDelayMs;
    if (isLongDisconnected) this.#becomeStale();
    tickStateTransfers(this);
    tickOverflow(this);
    if (!this.isSyncing) for (const position of this.positions.all()) pullAgain(this, position);
    // A closing node polls its peers until they have its updates.
    if (this.finalSync !== undefined) requestAllPositions(this);
    if (this.monotonicMs < this.exchangeAtMs) return;
    // Schedule the next exchange with a jitter of ±25%.
    this.exchangeAtMs = this.monotonicMs + this.exchangeMs * (0.75 + this.random.next() / 2);
    tickDeparted(this);
    trimHistory(this);
    this.positions.pruneAhead();
    const peer = this.randomPeer();
    const isSeekingState = (!this.isReady || isAwaitingTopUp(this)) && this.receiver === undefined;
    if (isSeekingState || this.refetches.size > 0) requestAllPositions(this);
    else if (peer !== undefined) requestPositions(this, peer);
  }

  /**
   * Processes a message from a peer. The log may retain `bytes`, so the caller must not reuse the array. Throws a
   * `BytesError` for an invalid message, without undoing the records that were already merged.
   */
  step(from: string, bytes: Uint8Array): void {
    this.heardAtMs = this.monotonicMs;
    const previousNowMs = this.nowMs;
    try {
      if (bytes[0] === MessageType.updates) receiveUpdates(this, from, bytes);
      else this.#receive(from, decodeMessage(bytes));
    } catch (error) {
      // `nonsense` counts invalid messages.
      if (error instanceof BytesError) this.stats.nonsense++;
      throw error;
    }
    const adjustedMs = this.nowMs - previousNowMs;
    if (Math.abs(adjustedMs) > clockErrorMs) this.emit({ type: 'clocks-differ', peer: from, adjustedMs });
  }

  #receive(from: string, message: Message): void {
    switch (message.type) {
      case MessageType.positions:
        receivePositions(this, from, message);
        return;
      case MessageType.pull:
        receivePull(this, from, message.origin, message.from, message.to);
        return;
      case MessageType.tooOld:
        requestState(this, from);
        return;
      case MessageType.stateRequest:
        receiveStateRequest(this, from, message.id, message.isStale);
        return;
      case MessageType.spacesRequest:
        receiveStateRequest(this, from, message.id, /* isPeerStale */ false, message.spaces);
        return;
      case MessageType.stateBegin:
        // The start of a state is implicitly part 0.
        receiveStatePart(this, from, 0, message);
        return;
      case MessageType.stateChunk:
      case MessageType.stateEnd:
        receiveStatePart(this, from, message.index, message);
        return;
      case MessageType.stateMore:
        receiveStateMore(this, from, message.id);
        return;
      case MessageType.stateBusy:
        receiveStateBusy(this, from, message.id);
        return;
      default:
        unreachable(message);
    }
  }

  /**
   * Marks this node as stale: it was disconnected for so long that peers may have forgotten deletions that it missed.
   * It must then receive a full state before it sends updates.
   */
  #becomeStale(): void {
    // A node that has never heard from a peer was not disconnected.
    if (this.isStale || this.heardAtMs < 0) return;
    this.isStale = true;
    abortStateTransfer(this);
    this.emit({ type: 'stale' });
    requestAllPositions(this);
  }
}
