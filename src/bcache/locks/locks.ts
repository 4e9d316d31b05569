import { type Clock, QueueMap } from '#base';
import { maxTimerMs } from '../arguments/duration.ts';
import { fullKey } from '../core/memory/space.ts';
import type { PeerWatch } from './peer-watch.ts';

/** A node's request to fill or update a key, identified by `peer` and `id`. */
export interface Claim {
  readonly peer: string;
  readonly id: number;
  readonly space: string;
  readonly key: string;
  /** How long the node may hold the lock. */
  readonly leaseMs: number;
}

export interface LocksOptions<C extends Claim> {
  readonly node: string;
  readonly clock: Clock;
  /** Detects unresponsive holders. */
  readonly watch: PeerWatch;
  /** Called when a claim acquires the lock, and again if its node repeats the request. */
  readonly grant: (claim: C) => void;
  /**
   * Called when the holder's lease expires. By default, a peer's lock passes to the next claim, and this node's own
   * lock does not expire.
   */
  readonly onExpired?: (claim: C) => void;
  /** Called when a claim has held the lock for three quarters of its lease. */
  readonly onSlow?: (claim: C) => void;
  /** Called when a claim no longer has the lock. */
  readonly onEnd?: (claim: C) => void;
}

/** The claims for one key, in arrival order. The first claim holds the lock. */
interface Queue<C> {
  claims: QueueMap<string, C>;
  /** Cancels the current holder's timers, and calls `onEnd`. */
  endHold: () => void;
}

/** A holder loses its lock after being unresponsive for this long, or for a quarter of its lease if that is shorter. */
const silenceMs = 1_000;
const slowLeaseFraction = 0.75;

/** How long the holder of a lock, or its coordinator, may be unresponsive. */
export function maxSilenceMs(leaseMs: number): number {
  return Math.min(silenceMs, leaseMs / 4);
}

/** Fill or update locks for the keys that this node coordinates. Each key has one holder, and other claims queue. */
export class Locks<C extends Claim> {
  readonly #options: LocksOptions<C>;
  readonly #queues = new Map<string, Queue<C>>();

  constructor(options: LocksOptions<C>) {
    this.#options = options;
  }

  /** Number of keys that are locked. */
  get size(): number {
    return this.#queues.size;
  }

  /** Adds a claim. Duplicates are harmless. */
  claim(claim: C): void {
    const qualifiedKey = fullKey(claim.space, claim.key);
    const id = idOf(claim.peer, claim.id);
    const queue = this.#queues.get(qualifiedKey);
    if (queue === undefined) {
      const newQueue: Queue<C> = { claims: new QueueMap([[id, claim]]), endHold: () => {} };
      this.#queues.set(qualifiedKey, newQueue);
      this.#grant(qualifiedKey, newQueue, claim);
    } else if (!queue.claims.has(id)) queue.claims.set(id, claim);
    // The holder has repeated its request, so the first grant may have been lost.
    else if (holderIdOf(queue) === id) this.#options.grant(claim);
  }

  /**
   * Replaces the holder's claim with a new claim from the same node, and restarts the lease. The key must be locked.
   */
  renew(claim: C): void {
    const qualifiedKey = fullKey(claim.space, claim.key);
    const queue = this.#queues.get(qualifiedKey)!;
    queue.endHold();
    queue.claims = new QueueMap([[idOf(claim.peer, claim.id), claim], ...[...queue.claims].slice(1)]);
    this.#grant(qualifiedKey, queue, claim);
  }

  holder(space: string, key: string): C | undefined {
    const queue = this.#queues.get(fullKey(space, key));
    return queue?.claims.get(holderIdOf(queue)!);
  }

  /** The claims waiting for the lock, in order. */
  waitingClaims(space: string, key: string): C[] {
    return [...(this.#queues.get(fullKey(space, key))?.claims.values() ?? [])].slice(1);
  }

  isHeldBy(space: string, key: string, peer: string, id: number): boolean {
    const holder = this.holder(space, key);
    return holder?.peer === peer && holder.id === id;
  }

  /** Removes a claim. If it held the lock, the lock passes to the next claim. */
  release(space: string, key: string, peer: string, id: number): void {
    this.#remove(fullKey(space, key), idOf(peer, id));
  }

  /** Removes a key's lock and queue, and returns the claims that were waiting. */
  end(space: string, key: string): C[] {
    const qualifiedKey = fullKey(space, key);
    const queue = this.#queues.get(qualifiedKey);
    if (queue === undefined) return [];
    queue.endHold();
    this.#queues.delete(qualifiedKey);
    return [...queue.claims.values()].slice(1);
  }

  /** Removes the claims of departed nodes. */
  setPeers(peers: readonly string[]): void {
    const liveNodes = new Set([this.#options.node, ...peers]);
    for (const [qualifiedKey, { claims }] of this.#queues)
      for (const [id, { peer }] of claims) if (!liveNodes.has(peer)) this.#remove(qualifiedKey, id);
  }

  close(): void {
    for (const { endHold } of this.#queues.values()) endHold();
    this.#queues.clear();
  }

  #remove(qualifiedKey: string, id: string): void {
    const queue = this.#queues.get(qualifiedKey);
    if (queue === undefined) return;
    const wasHolder = holderIdOf(queue) === id;
    queue.claims.delete(id);
    if (!wasHolder) return;
    queue.endHold();
    const [next] = queue.claims.fromOldest();
    if (next === undefined) this.#queues.delete(qualifiedKey);
    else this.#grant(qualifiedKey, queue, next[1]);
  }

  /** Gives the lock to `claim`, and starts the timers that limit how long it may hold the lock. */
  #grant(qualifiedKey: string, queue: Queue<C>, claim: C): void {
    const { node, clock, watch, grant, onExpired, onSlow, onEnd } = this.#options;
    const { peer, leaseMs } = claim;
    const remove = (): void => this.#remove(qualifiedKey, idOf(peer, claim.id));
    const timerCancellers: (() => void)[] = [];
    const startLeaseTimer = (onTimeout: () => void): unknown =>
      timerCancellers.push(clock.after(Math.min(leaseMs, maxTimerMs), onTimeout));
    if (onExpired !== undefined) startLeaseTimer(() => onExpired(claim));
    // This node always releases its own locks.
    else if (peer !== node) startLeaseTimer(remove);
    if (peer !== node) timerCancellers.push(watch.watch(peer, maxSilenceMs(leaseMs), remove));
    if (onSlow !== undefined)
      timerCancellers.push(clock.after(Math.min(leaseMs * slowLeaseFraction, maxTimerMs), () => onSlow(claim)));
    queue.endHold = () => {
      for (const cancel of timerCancellers) cancel();
      onEnd?.(claim);
    };
    grant(claim);
  }
}

function holderIdOf({ claims }: Queue<unknown>): string | undefined {
  return claims.oldestKey();
}

/** Returns a unique name for a claim. IDs are only unique per node. */
export function idOf(peer: string, id: number): string {
  return `${id} ${peer}`;
}
