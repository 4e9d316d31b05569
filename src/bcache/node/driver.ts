import { randomInt } from 'node:crypto';
import { hostname } from 'node:os';
import { isLoopback, unreachable } from '#base';
import type { Limits } from '../core/memory/budget.ts';
import type { Space } from '../core/memory/space.ts';
import type { ReplicatorEvent } from '../core/replication/effects.ts';
import { CacheError } from '../errors.ts';
import { Events } from '../events/events.ts';
import { toError } from '../events/foreign.ts';
import { Reporter } from '../events/reporter.ts';
import type { LoadFunction } from '../fill/identity.ts';
import { parseListen } from '../net/port-range.ts';
import type { ResolvedOptions } from '../options.ts';
import type { Replica } from '../replica/replica.ts';
import { createCachedClock } from '../time/clock.ts';
import { inNextTurn } from '../time/turn.ts';
import { ChangeNotifier, raceTimeout, withTimeout } from '../time/wait.ts';
import { WakingClock } from '../time/waking-clock.ts';
import { Confirmations } from './confirmations.ts';
import type { Host } from './host.ts';
import { Network } from './network.ts';
import { Parts } from './parts.ts';
import type { ReadySource } from './ready.ts';

const tickMs = 200;
/** How long `createCache` waits for its peers' data. */
const initialSyncTimeoutMs = 1_000;
/** The fraction of the `close` timeout allowed for handing over data. The rest is for leaving the cluster. */
const finalSyncShare = 0.8;
const maxHostNameLength = 64;

/** Returns the host name with a random suffix. A peer ID must not contain a slash. */
function generatePeerId(): string {
  return `${hostname().replaceAll('/', '-').slice(0, maxHostNameLength)}-${randomInt(2 ** 40).toString(36)}`;
}

/**
 * Runs a node: starts and closes its components (`parts.ts`), gives them the time, and executes their effects. Changes
 * made in the same event loop turn are sent together.
 */
export class Driver implements ReadySource, Host {
  readonly options: ResolvedOptions;
  readonly peerId: string;
  readonly incarnation: number;
  readonly events: Events = new Events((fault, type) => {
    // Only log an `error` listener's exception, because emitting it would call that listener again.
    if (type === 'error') this.reporter.log(toError(fault), { event: type });
    else this.reporter.report(fault, { event: type });
  });
  readonly reporter: Reporter;
  readonly network: Network;
  /** Monotonic milliseconds for reads. The result may be cached unless `deadlineMs` is near (`time/clock.ts`). */
  readonly now: (deadlineMs?: number) => number;
  readonly #clock: WakingClock;
  readonly #setReadClock: (nowMs: number) => void;
  readonly parts: Parts;
  readonly replica: Replica;
  /** Each namespace's wrapped functions, keyed by name and source hash. */
  readonly #wrappedFunctions = new Map<string, Map<string, LoadFunction>>();
  /** Notified after each `run` and on closing, so that waiters can check their conditions again. */
  readonly changes: ChangeNotifier = new ChangeNotifier();
  readonly confirmations: Confirmations = new Confirmations(this);
  #isClosed = false;
  /** Whether the data has been freed. Between `close` and that point, only replication runs. */
  #isReleased = false;
  #isFlushScheduled = false;
  #isPumpScheduled = false;
  #stopTicks: () => void = () => {};
  /** Replaced while this node fetches values for a namespace's new limits. */
  ready!: Promise<void>;
  #settleReady!: { resolve: () => void; reject: (error: Error) => void };
  #closePromise: Promise<void> | undefined;

  constructor(options: ResolvedOptions) {
    const { logger, bus } = options;
    const clock = new WakingClock(options.clock);
    this.#clock = clock;
    this.options = { ...options, clock };
    this.peerId = (typeof bus?.id === 'string' ? bus.id : undefined) ?? options.peerId ?? generatePeerId();
    // The start time followed by 8 random bits. Peers extract the time from it (`net/tags.ts`).
    this.incarnation = Math.floor(clock.wallMs()) * 256 + randomInt(256);
    ({ now: this.now, set: this.#setReadClock } = createCachedClock(clock));
    const isAlone = (): boolean => this.network.peers.length === 0;
    this.reporter = new Reporter({ clock, events: this.events, logger, isAlone });
    this.network = new Network(this);
    this.parts = new Parts(this);
    this.replica = this.parts.replica;
    this.#expectData();
    this.advance();
  }

  #expectData(): void {
    this.ready = new Promise((resolve, reject) => {
      this.#settleReady = { resolve, reject };
    });
    // Avoid an unhandled rejection if the application never waits for readiness.
    this.ready.catch(() => {});
  }

  /**
   * Starts the periodic tick and the network. Waits at most `initialSyncTimeoutMs` for the peers' data, so the node may
   * not be ready when this resolves.
   */
  async start(): Promise<void> {
    const { replicator } = this.replica;
    this.#stopTicks = this.options.clock.every(tickMs, () => {
      this.run(() => this.replica.tick());
      if (this.replica.store.entries.size > 0) this.network.onData();
    });
    if (!this.network.isShared) {
      // Without a transport there is no data to wait for, so mark the node as ready.
      replicator.alone();
      this.#runEffects();
      this.reporter.started();
      return;
    }
    try {
      await this.network.start({
        message: (from, bytes) => this.parts.step(from, bytes),
        peers: (ids) => this.run(() => this.parts.setPeers(ids)),
        connected: (peer) => this.run(() => replicator.connected(peer)),
        searching: (isSearching) => this.run(() => replicator.setSearching(isSearching)),
        alone: () => this.run(() => replicator.alone()),
        duplicate: (error) => this.#settleReady.reject(error),
      });
    } catch (error) {
      this.#isClosed = true;
      this.#isReleased = true;
      this.#stopTicks();
      throw error;
    }
    const { listen, keyring, tls } = this.options;
    if (listen !== undefined && !keyring && !isLoopback(parseListen(listen).host))
      this.reporter.unprotected(listen, tls !== undefined);
    // The node also adopts the cluster's time during this wait. If it wrote before that, a local clock that is ahead
    // would move the cluster's time forward.
    await withTimeout(this.options.clock, initialSyncTimeoutMs, Promise.allSettled([this.ready]));
    this.reporter.started();
  }

  /** The number of members whose data this node has, including itself, or 0 while it is still catching up. */
  get joined(): number {
    return this.replica.replicator.isComplete ? this.network.known : 0;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Returns a namespace's registry of memoized functions, creating it if necessary. */
  wrappedIn(namespace: string): Map<string, LoadFunction> {
    const functions = this.#wrappedFunctions.get(namespace) ?? new Map<string, LoadFunction>();
    this.#wrappedFunctions.set(namespace, functions);
    return functions;
  }

  /** Gives a namespace its own limits. This may evict entries, or make room for entries that peers still have. */
  limit(namespace: string, limits: Limits): void {
    const { store, replicator } = this.replica;
    const wasReady = replicator.isAnnounced;
    this.advance();
    replicator.limit(store.space(namespace), limits);
    if (wasReady && !replicator.isAnnounced) this.#expectData();
    this.changed();
  }

  closeNamespace(space: Space): void {
    this.advance();
    this.#wrappedFunctions.delete(space.name);
    this.replica.store.close(space);
    this.changed();
  }

  /** Reports the time to the replica. */
  advance(): void {
    const clock = this.#clock;
    const nowMs = clock.monotonicMs();
    this.#setReadClock(nowMs);
    this.replica.advance(clock.lastWallMs, nowMs, clock.suspendedMs);
  }

  /**
   * Call this after each change. Runs the listeners, and schedules the change to be sent with the others from this
   * turn.
   */
  changed(): void {
    this.events.settle();
    if (this.#isFlushScheduled || !this.network.isShared) return;
    this.#isFlushScheduled = true;
    inNextTurn(() => {
      this.#isFlushScheduled = false;
      if (!this.#isClosed) this.flush();
    });
  }

  /** Sends the pending changes now, instead of in the next turn. */
  flush(): void {
    this.replica.replicator.flush();
    this.#runEffects();
  }

  /** Updates the time, runs `action`, and executes its effects. Does nothing once the data has been freed. */
  run(action: () => void): void {
    if (this.#isReleased) return;
    this.advance();
    try {
      action();
    } finally {
      // An invalid peer message throws, but the part processed before the error still has effects.
      this.#runEffects();
      this.events.settle();
      this.changes.notify();
    }
  }

  close(timeoutMs: number): Promise<void> {
    this.#closePromise ??= this.#close(timeoutMs);
    return this.#closePromise;
  }

  async #close(timeoutMs: number): Promise<void> {
    this.#isClosed = true;
    this.flush();
    this.events.close();
    this.parts.close();
    this.#settleReady.reject(new CacheError('closed', 'the cache was closed'));
    this.changes.notify();
    // Pending second-tier writes need their own copies of the values, because `#releaseAndLeave` frees the store.
    this.parts.tier?.holdAll();
    this.#wrappedFunctions.clear();
    this.reporter.close();
    await Promise.all([this.#releaseAndLeave(timeoutMs), this.parts.tier?.close(timeoutMs)]);
  }

  async #releaseAndLeave(timeoutMs: number): Promise<void> {
    const endAtMs = this.#clock.monotonicMs() + timeoutMs;
    // Start looking for nodes that need this node's data. Transports that cannot search skip the final sync.
    if (timeoutMs > 0 && this.network.search()) await this.#runFinalSync(timeoutMs * finalSyncShare);
    this.#isReleased = true;
    this.#stopTicks();
    this.replica.store.release(() => new CacheError('closed', 'the cache was closed'));
    this.replica.replicator.release();
    await this.network.stop(Math.max(0, Math.ceil(endAtMs - this.#clock.monotonicMs())));
  }

  /** Waits at most `limitMs` until the other nodes have the data that they need from this node. */
  async #runFinalSync(limitMs: number): Promise<void> {
    const { replicator } = this.replica;
    this.run(() => replicator.beginFinalSync());
    const waitForFinalSync = async (): Promise<void> => {
      while (!replicator.isFinalSyncDone) await this.changes.next();
    };
    await raceTimeout(this.#clock, limitMs, waitForFinalSync(), () => this.reporter.finalSyncIncomplete(limitMs));
  }

  /**
   * Sends the messages and handles the events that the replicator has queued (its effects). If a state transfer has
   * more work to do, continues it in the next turn.
   */
  #runEffects(): void {
    const { messages, events, hasMore } = this.replica.replicator.take();
    for (const { to, bytes } of messages) this.network.send(to, bytes);
    for (const event of events) this.#onReplicatorEvent(event);
    if (!hasMore || this.#isPumpScheduled) return;
    this.#isPumpScheduled = true;
    inNextTurn(() => {
      this.#isPumpScheduled = false;
      this.run(() => this.replica.replicator.pump());
    });
  }

  #onReplicatorEvent(event: ReplicatorEvent): void {
    const { logger } = this.options;
    switch (event.type) {
      case 'answered':
        this.parts.watch.answered(event.peer);
        this.network.answered(event.peer);
        return;
      case 'ready':
        this.#settleReady.resolve();
        return;
      case 'sync-start':
        this.events.note('sync-start', { peer: event.peer });
        return;
      case 'sync-end': {
        const { peer, records, ok } = event;
        this.events.note('sync-end', { peer, records, ok });
        return;
      }
      case 'clocks-differ': {
        const { peer, adjustedMs } = event;
        const message = 'clocks-differ: this node or its peer started with an incorrect clock';
        logger.warn({ peer, adjustedMs }, message);
        return;
      }
      case 'stale':
        logger.warn({}, "this node was disconnected for longer than deletionDelay; replacing its state with a peer's");
        return;
      default:
        unreachable(event);
    }
  }
}
