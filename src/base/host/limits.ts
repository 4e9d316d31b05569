/**
 * Derives all size limits that depend on the host's memory (docs/design/capacity.md#memory). They can differ between
 * nodes, so replicated state must not depend on them.
 */

const mib = 1_048_576;

export interface Host {
  /** The machine's memory or the lowest cgroup limit that applies, whichever is smaller. */
  readonly memoryBytes: number;
  /** The size limit of this thread's old-generation heap. */
  readonly heapBytes: number;
}

export interface HostLimits {
  /** The default memory limit for stored data. */
  readonly defaultDataBytes: number;
  /** The most data that fits in memory, leaving no headroom for snapshots. */
  readonly maxDataBytes: number;
  /** Minimum amount of log between snapshots. It grows with the size of the data. */
  readonly snapshotLogBytes: number;
  /** Young generation size for an embedded node or an I/O thread. V8 uses sizes of three times a power of two. */
  readonly youngHeapBytes: number;
  /**
   * Heap usage at which a large request triggers garbage collection. The remaining heap is reserved for encoding and
   * applying the request's result.
   */
  readonly collectHeapBytes: number;
  /**
   * The request fails if this much heap is still in use after the collection. With a single threshold, a heap just
   * below it would be collected at every check.
   */
  readonly fullHeapBytes: number;
  readonly request: RequestLimits;
  readonly queues: QueueLimits;
  readonly tables: TableLimits;
  readonly buffers: BufferLimits;
}

/** Limits for one request. Requests run one at a time, so these do not add up. */
interface RequestLimits {
  /** Maximum number of arguments. Each uses several hundred bytes of heap until it is stored. */
  readonly commandArguments: number;
  /** Maximum size of a command, excluding its largest argument. */
  readonly commandExtraBytes: number;
  /** Maximum value size on an embedded node. */
  readonly embeddedValueBytes: number;
  /** Default maximum value size on a server. */
  readonly serverValueBytes: number;
  /** Maximum total size of the commands queued between `MULTI` and `EXEC`. */
  readonly transactionBytes: number;
  /** Maximum number of arguments across all commands in one HTTP request. */
  readonly jsonWords: number;
  /** Maximum number of keys in a `KEYS` reply. Each takes about 250 bytes of heap. */
  readonly listedKeys: number;
  /** Maximum number of elements for `SORT … STORE`. Each takes about 150 bytes of heap. */
  readonly sortedElements: number;
  /** Maximum total size of the values that a request reads. The largest allowed value fits on any host. */
  readonly readBytes: number;
  /** Lua memory limit for a script that processes a lot of stored data. Its results are copied to the heap. */
  readonly luaBytes: number;
  /** Maximum total size of the arguments to one `redis.call`. */
  readonly luaCallBytes: number;
  /** Memory limit for one Lua debugger session. */
  readonly debugSessionBytes: number;
}

/**
 * Limits for data in transit. Queues are nearly empty unless a consumer is slow, and one write can count in several.
 */
interface QueueLimits {
  /** Default limit for incomplete requests and unread replies, across all clients. */
  readonly clientBytes: number;
  /** Writes submitted by this node that are awaiting a reply. */
  readonly inFlightBytes: number;
  /** Writes waiting to be appended to the log. */
  readonly waitingWriteBytes: number;
  /** Log entries that a follower has not applied yet. */
  readonly unappliedBytes: number;
  /** Entries that an in-memory log retains so that a joining member can catch up. */
  readonly catchUpBytes: number;
  /** Log entries waiting to be uploaded to the backup. */
  readonly backupBufferBytes: number;
  /** Unread messages, per subscriber. */
  readonly subscriberBytes: number;
  /** Keyspace notifications that have not been sent yet. */
  readonly notificationBytes: number;
  /** Changed keys waiting to be sent to a Redis replica. */
  readonly syncKeyBytes: number;
}

/** Limits for long-lived objects on the heap. All tables can be full at the same time. */
interface TableLimits {
  /** Scripts cached for clients with write access. */
  readonly writerScriptBytes: number;
  /** Scripts cached for all other clients. */
  readonly readerScriptBytes: number;
  /** Subscribed channel names and patterns. */
  readonly subscriptionBytes: number;
  /** Keys tracked for `CLIENT TRACKING`. */
  readonly trackingBytes: number;
  /** Keys tracked for clients' near caches. */
  readonly nearKeyBytes: number;
  /** Watched keys and prefixes. */
  readonly watchFilterBytes: number;
  /** In-memory log entries retained for lagging followers. More are retained if the memory limit is large. */
  readonly trailingLogBytes: number;
  /** Cache of the most recent entries in an on-disk log. */
  readonly logCacheBytes: number;
}

/** Sizes of off-heap buffers, which are independent of the heap limit. All can be in use at the same time. */
interface BufferLimits {
  /** Default size of the change history kept for watches. */
  readonly watchBytes: number;
  /** Free buffers for large values. */
  readonly bufferPoolBytes: number;
  /** Free buffers that the store keeps for reuse. */
  readonly storeSpareBytes: number;
  /** Saved Lua states for read-only clients. */
  readonly luaGuestImageBytes: number;
  /** All other saved Lua states. */
  readonly luaImageBytes: number;
  /** Size of each part of a backup snapshot. */
  readonly backupPartBytes: number;
  /** Size of a log segment file. Recovery reads each file into memory in full. */
  readonly segmentBytes: number;
  /** How much the store must shrink to justify a garbage collection. */
  readonly garbageBytes: number;
}

/** Baseline memory usage of a process running an empty node. */
const processBytes = 96 * mib;
/** The memory that stored data occupies, relative to its nominal size. */
const dataOverheadFactor = 1.4;

/** Computes a host's limits. Most are a fraction of its memory or heap budget, up to a fixed cap. */
export function limitsFor(host: Host): HostLimits {
  const { memoryBytes } = host;
  const memoryShare = shareOf(memoryBytes);
  const budgetShare = shareOf(heapBudgetOf(host));
  // By default, data gets 30% of the memory that an empty node leaves free, but at most a quarter of the total. The
  // rest is for overhead, snapshots, requests and the application.
  const fittingBytes = memoryShare(1 / 4, Math.max(4 * mib, 0.3 * (memoryBytes - processBytes)));
  // Round down to whole MiB, between 1 MiB and 1 GiB.
  const defaultDataBytes = mib * Math.min(1_024, Math.max(1, Math.floor(fittingBytes / mib)));
  return {
    defaultDataBytes,
    maxDataBytes: Math.max(defaultDataBytes, Math.floor((memoryBytes - processBytes) / dataOverheadFactor)),
    snapshotLogBytes: memoryShare(1 / 32, 64 * mib),
    youngHeapBytes: (heapBudgetOf(host) >= 480 * mib ? 12 : 6) * mib,
    collectHeapBytes: budgetShare(0.33),
    fullHeapBytes: budgetShare(0.28),
    request: {
      commandArguments: budgetShare(1 / 1_536),
      commandExtraBytes: budgetShare(1 / 64, 16 * mib),
      embeddedValueBytes: budgetShare(1 / 16, 32 * mib),
      serverValueBytes: Math.max(8 * mib, budgetShare(1 / 32, 32 * mib)),
      transactionBytes: budgetShare(1 / 12, 64 * mib),
      jsonWords: budgetShare(1 / 1_024, 1_000_000),
      listedKeys: budgetShare(1 / 1_024),
      sortedElements: budgetShare(1 / 640),
      readBytes: Math.max(33 * mib, budgetShare(1 / 8, 128 * mib)),
      luaBytes: budgetShare(1 / 4, 1_024 * mib),
      luaCallBytes: budgetShare(1 / 12, 64 * mib),
      debugSessionBytes: budgetShare(1 / 32, 32 * mib),
    },
    queues: {
      clientBytes: budgetShare(1 / 4, 512 * mib),
      inFlightBytes: budgetShare(1 / 4, 256 * mib),
      waitingWriteBytes: budgetShare(1 / 8, 64 * mib),
      unappliedBytes: budgetShare(1 / 8, 128 * mib),
      catchUpBytes: budgetShare(1 / 32, 256 * mib),
      backupBufferBytes: budgetShare(1 / 16, 64 * mib),
      subscriberBytes: budgetShare(1 / 16, 32 * mib),
      notificationBytes: budgetShare(1 / 16, 32 * mib),
      syncKeyBytes: budgetShare(1 / 32, 32 * mib),
    },
    tables: {
      writerScriptBytes: budgetShare(1 / 64, 16 * mib),
      readerScriptBytes: budgetShare(1 / 128, 8 * mib),
      subscriptionBytes: budgetShare(1 / 24, 64 * mib),
      trackingBytes: budgetShare(1 / 24, 64 * mib),
      nearKeyBytes: budgetShare(1 / 16, 128 * mib),
      watchFilterBytes: budgetShare(1 / 24, 64 * mib),
      trailingLogBytes: budgetShare(1 / 32, 16 * mib),
      logCacheBytes: budgetShare(1 / 64, 32 * mib),
    },
    buffers: {
      watchBytes: memoryShare(1 / 64, 16 * mib),
      bufferPoolBytes: memoryShare(1 / 64, 32 * mib),
      storeSpareBytes: memoryShare(1 / 64, 32 * mib),
      luaGuestImageBytes: memoryShare(1 / 256, 4 * mib),
      luaImageBytes: memoryShare(1 / 64, 16 * mib),
      backupPartBytes: memoryShare(1 / 128, 8 * mib),
      segmentBytes: memoryShare(1 / 64, 16 * mib),
      garbageBytes: memoryShare(1 / 32, 32 * mib),
    },
  };
}

/**
 * Returns the total from which heap limits are derived. By default, Node.js gives its heap about half of a small host's
 * memory.
 */
export function heapBudgetOf({ memoryBytes, heapBytes }: Host): number {
  return Math.min(memoryBytes, 2 * heapBytes);
}

/** Returns a function that computes a fraction of `totalBytes`, rounded down and capped at `max`. */
export function shareOf(totalBytes: number): (fraction: number, max?: number) => number {
  return (fraction, max = Number.POSITIVE_INFINITY) => Math.min(max, Math.floor(totalBytes * fraction));
}
