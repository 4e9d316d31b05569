import { type MessagePort, receiveMessageOnPort } from 'node:worker_threads';
import type { Clock } from '#base';
import type { RespReply } from '#protocol/commands';
import type { ApplicationRead } from '#redis/thread';
import {
  type ApplicationReport,
  type ApplicationStart,
  freeUnused,
  KeyFrequencies,
  LeaseView,
  logTimeMarginMs,
  MemoryReturn,
  SharedIndex,
  SharedNumbers,
} from '#server/embedding/application';
import { type Find, foundOf } from '#state';
import { SharedReader, type SharingMessage } from '#store';

/** Maximum value bytes that a command may read in this thread. Larger replies use the node's memory limits. */
const maxBytesPerCommand = 1_048_576;
/** Multiplier for the usual garbage collection threshold, because a collection here pauses the application. */
const gcThresholdFactor = 4;

/** Returned when a command must be sent to the node. */
export const needsNode: unique symbol = Symbol('this read must be served by the node');

interface ReadCounts {
  /** The number of reads served in this thread, by command name. */
  calls: Map<string, number>;
  /** The number of reads sent to the node instead. */
  sent: number;
  hits: number;
  misses: number;
}

/**
 * The application thread's view of the cache. It reads the shared store under the node's lease, which guarantees that
 * the data is current. It also collects read statistics, which the node fetches through `takeReport`.
 */
export class ApplicationCache {
  readonly #reader: SharedReader;
  readonly #storePort: MessagePort;
  readonly #onStoreUpdate: (message: SharingMessage) => void;
  /** Looks up a key. Returns `ask` if the lease does not cover the read, so that the node must serve it. */
  readonly #findLeased: SharedReader['entry'];
  /** The clock offsets and flags that the node publishes in shared memory. */
  readonly #numbers: SharedNumbers;
  readonly #frequencies: KeyFrequencies;
  readonly #clock: Pick<Clock, 'monotonicMs' | 'wallMs'>;
  /** Asks the node to renew the lease (`renew`), or tells it that there are statistics to collect (`active`). */
  readonly #notify: (kind: 'renew' | 'active') => void;
  /** A store update that arrived as a `message` event and has not been passed to the reader yet. */
  #pendingUpdate: SharingMessage | undefined;
  /** The keys that the current command has read. `isComplete` is false if the node must read any of them. */
  #access = { keys: [] as Uint8Array[], hits: 0, bytes: 0, isComplete: true };
  /** The read statistics since the last report, or undefined if there were no reads. */
  #counts: ReadCounts | undefined;

  constructor(
    start: ApplicationStart,
    clock: Pick<Clock, 'monotonicMs' | 'wallMs'>,
    notify: (kind: 'renew' | 'active') => void,
  ) {
    const { storePort } = start;
    const numbers = new SharedNumbers(start.numbers);
    this.#numbers = numbers;
    // Convert this thread's monotonic clock to the node's, on which the lease is measured.
    this.#clock = {
      monotonicMs: () => clock.monotonicMs() + numbers.load(SharedIndex.clockAhead),
      wallMs: clock.wallMs,
    };
    this.#notify = notify;
    const lease = new LeaseView(start.lease, this.#clock, () => notify('renew'));
    this.#findLeased = lease.guard((key) => this.#reader.entry(key), this.#maxLogTimeMs);
    this.#frequencies = new KeyFrequencies(start.frequencies);
    this.#reader = new SharedReader(start.store, () => {
      const message = this.#pendingUpdate ?? receiveMessageOnPort(storePort)?.message;
      this.#pendingUpdate = undefined;
      return message;
    });
    const memory = new MemoryReturn();
    // Process updates even when idle, because shared memory is freed only once this thread has released it too.
    this.#onStoreUpdate = (message) => {
      this.#pendingUpdate = message;
      this.#reader.update();
      memory.pollDroppedBytes(this.#reader.droppedBytes / gcThresholdFactor);
    };
    this.#storePort = storePort.on('message', this.#onStoreUpdate);
    storePort.unref();
  }

  /**
   * Detaches from the store when another cache replaces this one. The port's listener would otherwise keep the whole
   * store alive.
   */
  close(): void {
    this.#storePort.off('message', this.#onStoreUpdate);
    this.#storePort.once('close', freeUnused).close();
  }

  /** Runs a read whose arguments start at `rawArgs[from]`. The caller must then call `countServed` or `countSent`. */
  read(
    read: ApplicationRead,
    rawArgs: readonly unknown[],
    from: number,
    database: number,
  ): RespReply | typeof needsNode {
    // The node sets this flag while it must see every command, for `MONITOR` or `CLIENT PAUSE`.
    if (this.#numbers.load(SharedIndex.needsAll) === 1) return needsNode;
    const access = { keys: [], hits: 0, bytes: 0, isComplete: true };
    this.#access = access;
    try {
      const args = read.argumentsOf(rawArgs, from, database);
      if (!args) return needsNode;
      const run = (): RespReply => read.run(args, database, this.#find, this.#reader);
      // `together` gives several keys a consistent view, and returns undefined if concurrent writes prevent that.
      const outcome = read.hasOneKey ? ({ result: run() } as const) : this.#reader.together<RespReply>(run);
      return outcome && access.isComplete ? outcome.result : needsNode;
    } catch {
      // The node will hit the same error and report it.
      return needsNode;
    }
  }

  /** Counts the last `read` as served in this thread. */
  countServed({ name, isInspection }: ApplicationRead): void {
    const counts = this.#counts ?? this.#beginCounts();
    const { keys, hits } = this.#access;
    counts.calls.set(name, (counts.calls.get(name) ?? 0) + 1);
    counts.hits += hits;
    counts.misses += keys.length - hits;
    if (this.#frequencies.isOn && !isInspection) for (const key of keys) this.#frequencies.add(key);
  }

  /** Counts a read that was sent to the node. */
  countSent(): void {
    (this.#counts ?? this.#beginCounts()).sent++;
  }

  /** Returns the read statistics since the last report, and resets them. */
  takeReport(): ApplicationReport {
    const counts = this.#counts ?? emptyCounts();
    this.#counts = undefined;
    return { ...counts, reads: this.#reader.takeReads(), missedKeys: this.#reader.takeMisses() };
  }

  /** Starts a reporting period, and tells the node that there are statistics to collect. */
  #beginCounts(): ReadCounts {
    this.#counts = emptyCounts();
    this.#notify('active');
    return this.#counts;
  }

  /** Looks up a key for the current command, and records the lookup in `#access`. */
  readonly #find: Find = (key) => {
    const access = this.#access;
    const entry = access.isComplete ? this.#findLeased(key) : 'ask';
    // `ask` means that only the node can read this key now.
    if (entry === 'ask' || (entry && access.bytes + entry.valueBytes > maxBytesPerCommand)) {
      access.isComplete = false;
      return undefined;
    }
    access.keys.push(key);
    if (!entry) return undefined;
    access.hits++;
    access.bytes += entry.valueBytes;
    return foundOf(entry);
  };

  /**
   * Returns an upper bound on log time, the cluster's clock by which keys expire. It uses both local clocks, because
   * the monotonic clock may stop during a suspension.
   */
  readonly #maxLogTimeMs = (): number => {
    const numbers = this.#numbers;
    const byMonotonic = this.#clock.monotonicMs() + numbers.load(SharedIndex.logAhead);
    const logMs = Math.max(byMonotonic, this.#clock.wallMs() + numbers.load(SharedIndex.logAheadOfWall));
    return logMs + logTimeMarginMs;
  };
}

function emptyCounts(): ReadCounts {
  return { calls: new Map<string, number>(), sent: 0, hits: 0, misses: 0 };
}
