import { type Clock, FairLimit, hostLimits } from '#base';
import {
  DcacheError,
  type ServingMonitor,
  type WatchedChange,
  type WatchedKind,
  type WatchFilter,
  type WatchUpdate,
} from '#protocol/commands';
import type { ChangeKind } from '#state';
import { formatPosition, type Position, parsePosition } from './position.ts';
import type { ChangeBatch, Watch, Watches } from './watches.ts';

/** The parts of this node's replica that watches need. */
export interface WatchedReplica {
  readonly watches: Watches;
  /** The cluster's ID; undefined while this node has none. */
  readonly cluster: () => string | undefined;
  /**
   * Resolves when this node has its data. If `level` is `linearizable`, also waits for everything that was committed
   * before the call. Rejects with a `DcacheError`.
   */
  readonly waitUntilCaughtUp: (level: 'local' | 'linearizable') => Promise<void>;
  /** Index of the last applied entry, including Raft's internal entries. */
  readonly appliedIndex: () => number;
  readonly serving: Pick<ServingMonitor, 'rules' | 'listen'>;
  /** Called once when this node stops receiving changes. */
  readonly onCutOff: () => void;
  readonly clock: Clock;
}

/** How often a watch reports its position if nothing changes, in milliseconds. */
export const progressIntervalMs = 2_000;
/** Memory limit for the keys and prefixes of all watches, including a fixed overhead per watch. */
const maxFilterBytes = hostLimits().tables.watchFilterBytes;
const watchOverheadBytes = 1_024;
const keyOverheadBytes = 200;

/** The name under which clients see each kind of change. */
const watchedKinds: Readonly<Record<ChangeKind, WatchedKind>> = {
  set: 'set',
  delete: 'delete',
  expire: 'touch',
  expired: 'expired',
  evicted: 'evicted',
  clear: 'clear',
  replaced: 'clear',
};

/** The subset of `WatchService` that the protocol servers use. */
export type WatchSource = Pick<WatchService, 'open' | 'leave'>;

/**
 * Manages client watches for all protocols. It limits their memory per client, makes them report their position
 * periodically, and ends them if this node loses its leader or stops.
 */
export class WatchService {
  readonly #replica: WatchedReplica;
  readonly #openWatches = new Set<OpenWatch>();
  readonly #stopTicks: () => void;
  readonly #stopListening: () => void;
  readonly #limit = new FairLimit(maxFilterBytes);
  #isCutOff = false;
  #isLeaving = false;

  constructor(replica: WatchedReplica) {
    this.#replica = replica;
    this.#stopTicks = replica.clock.every(progressIntervalMs, () => {
      if (!this.#isCutOff) for (const watch of this.#openWatches) watch.wake();
    });
    this.#stopListening = replica.serving.listen(() => this.#applyServingState());
  }

  get size(): number {
    return this.#openWatches.size;
  }

  /**
   * Opens a watch at a position, by default the current one. Rejects with `bad-argument` for a position from another
   * cluster, or one that this cluster has not reached. The caller must close the watch. If a connection can have
   * several watches, pass it as `client`, so that its watches count toward the same memory share.
   */
  async open(filter: WatchFilter, from: string | undefined, client: object = {}): Promise<OpenWatch> {
    const { watches, cluster, waitUntilCaughtUp, appliedIndex } = this.#replica;
    this.#checkServing();
    await waitUntilCaughtUp('local');
    const clusterId = cluster();
    if (clusterId === undefined)
      throw new DcacheError('not-ready', 'this node has not joined a cluster yet; try another node');
    const position = from === undefined || from === '' ? undefined : parsePosition(from, clusterId);
    const isAhead = ({ index }: Position): boolean => index > Math.max(watches.position.index, appliedIndex());
    // The position may come from a node that is ahead of this one, but no node is ahead of the committed entries.
    if (position && isAhead(position)) {
      await waitUntilCaughtUp('linearizable');
      if (isAhead(position))
        throw new DcacheError('bad-argument', `the position ${from} is later than the last write of this cluster`);
    }
    this.#checkServing();
    const bytes = bytesOf(filter);
    if (!this.#limit.take(client, bytes))
      throw new DcacheError(
        'busy',
        `this watch would exceed the client's share of the memory for watches; ${this.#limit.bytes} of ${maxFilterBytes} bytes are in use`,
      );
    const watch = new OpenWatch(
      clusterId,
      (onReady) => watches.open(filter, position, onReady),
      () => {
        this.#limit.give(client, bytes);
        this.#openWatches.delete(watch);
      },
    );
    this.#openWatches.add(watch);
    return watch;
  }

  /** Ends all watches, so that clients continue on another node. */
  leave(): void {
    this.#isLeaving = true;
    this.#stopTicks();
    this.#stopListening();
    for (const watch of this.#openWatches) watch.fail(stoppingError());
  }

  #checkServing(): void {
    if (this.#isLeaving) throw stoppingError();
  }

  /** Ends the watches if the node receives no changes, so that their clients try another node. */
  #applyServingState(): void {
    const wasCutOff = this.#isCutOff;
    this.#isCutOff = this.#replica.serving.rules.endsWatches;
    if (!this.#isCutOff) return;
    if (!wasCutOff) this.#replica.onCutOff();
    for (const watch of this.#openWatches)
      watch.fail(new DcacheError('no-leader', 'this node has lost its leader; try another node'));
  }
}

/** A watch that a client has opened. */
export class OpenWatch {
  readonly #cluster: string;
  readonly #watch: Watch;
  readonly #onClose: () => void;
  #error: DcacheError | undefined;
  #isClosed = false;
  /** Whether `run` must send an update, even if it contains only the position. */
  #isUpdateDue = true;
  /** Ends the wait of `run` for the next `wake`. */
  #resumeRun: (() => void) | undefined;
  /** Ends the wait of `run` for a slow client to accept an update. */
  #stopWaitingForSend: (() => void) | undefined;

  constructor(cluster: string, open: (onReady: () => void) => Watch, onClose: () => void) {
    this.#cluster = cluster;
    this.#onClose = onClose;
    this.#watch = open(() => this.wake());
  }

  /**
   * Passes changes to `send` until the watch is closed, and waits each time until `send` resolves. If nothing changes,
   * it reports its position at intervals. Rejects with a `DcacheError` if this node can no longer report changes.
   */
  async run(send: (update: WatchUpdate) => Promise<void>): Promise<void> {
    let hasMore = false;
    while (!this.#isClosed) {
      if (this.#error) throw this.#error;
      if (!hasMore && !this.#isUpdateDue) {
        await new Promise<void>((resolve) => {
          this.#resumeRun = resolve;
        });
        continue;
      }
      const batch = this.#watch.take();
      this.#isUpdateDue = false;
      hasMore = batch.hasMore;
      if (hasMore && batch.changes.length === 0) {
        // Send nothing while skipping changes to other keys, but let other tasks run.
        await new Promise((resolve) => setImmediate(resolve));
      } else {
        await this.#awaitSent(send(this.#toUpdate(batch)));
      }
    }
  }

  /** Wakes `run`, because there may be changes or it is time to report the position. */
  wake(): void {
    this.#isUpdateDue = true;
    this.#resumeRun?.();
    this.#resumeRun = undefined;
  }

  /** Makes `run` reject with `error`. The caller of `run` must still close the watch. */
  fail(error: DcacheError): void {
    this.#error = error;
    this.wake();
    this.#stopWaitingForSend?.();
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#watch.close();
    this.#onClose();
    this.wake();
    this.#stopWaitingForSend?.();
  }

  /** Waits until the client accepts the message, or until the watch fails or closes. */
  #awaitSent(sending: Promise<void>): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#stopWaitingForSend = resolve;
      sending.then(resolve, reject);
    });
  }

  #toUpdate({ changes, position, hasGap }: ChangeBatch): WatchUpdate {
    const events = changes.map(
      ({ kind, key, revision, index, place }): WatchedChange => ({
        kind: watchedKinds[kind],
        key,
        revision,
        position: formatPosition(this.#cluster, { index, count: place + 1 }),
      }),
    );
    return { changes: events, position: formatPosition(this.#cluster, position), hasGap };
  }
}

/** Estimates a watch's memory use. */
function bytesOf(filter: WatchFilter): number {
  if ('prefix' in filter) return filter.prefix.length + watchOverheadBytes;
  return filter.keys.reduce((sum, key) => sum + key.length + keyOverheadBytes, watchOverheadBytes);
}

function stoppingError(): DcacheError {
  return new DcacheError(
    'stopping',
    'this node is stopping; continue the watch on another node from its last position',
  );
}
