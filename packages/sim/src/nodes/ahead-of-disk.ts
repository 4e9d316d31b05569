import type { LogStorage, RaftStatus } from '@dcache/raft';

/** The options of runs in which nodes end while their state is ahead of their disk. */
export const aheadRuns = {
  isDurable: true,
  faults: ['ahead', 'ahead', 'ahead', 'ahead', 'ahead', 'transfer', 'isolate', 'heal', 'heal', 'full-one'],
  faultEveryMs: 600,
} as const;

export const aheadEvents = [
  'leader ended ahead of its disk',
  'follower ended ahead of its disk',
  'ended with a snapshot ahead of the log',
  'restarted without applied entries',
] as const;

/** Counts how often the processes of one member end with applied entries that their log has not stored. */
export class AheadOfDisk {
  /** No write of entries completes before this time. Other files, such as snapshots, are not affected. */
  logHangsUntilMs = 0;
  readonly #count: (event: (typeof aheadEvents)[number]) => void;
  #storage: LogStorage | undefined;
  #node: { status(): RaftStatus } | undefined;
  /** The last index of the latest completed write. */
  #storedIndex = 0;
  #appliedIndexAtEnd = 0;

  constructor(world: { counted(event: string): void }) {
    this.#count = (event) => world.counted(event);
  }

  /** Called when a process has opened the log. */
  opened(storage: LogStorage): void {
    this.#storage = storage;
    this.#storedIndex = storage.lastIndex();
    if (this.#storedIndex < this.#appliedIndexAtEnd) this.#count('restarted without applied entries');
    this.#appliedIndexAtEnd = 0;
    const append = storage.append.bind(storage);
    storage.append = (entries, hardState, isAlone) => {
      const written = append(entries, hardState, isAlone);
      const index = storage.lastIndex();
      const record = (): void => {
        if (this.#storage === storage) this.#storedIndex = index;
      };
      if (written === undefined) record();
      // The node handles a failed write.
      else written.then(record, () => {});
      return written;
    };
  }

  started(node: { status(): RaftStatus }): void {
    this.#node = node;
  }

  /** Called when the process ends. */
  ended(): void {
    const storage = this.#storage;
    const status = this.#node?.status();
    this.#storage = undefined;
    this.#node = undefined;
    if (storage === undefined || status === undefined || status.appliedIndex <= this.#storedIndex) return;
    this.#appliedIndexAtEnd = status.appliedIndex;
    this.#count(status.role === 'leader' ? 'leader ended ahead of its disk' : 'follower ended ahead of its disk');
    const snapshotIndex = storage.snapshot()?.metadata.index ?? 0;
    if (snapshotIndex > this.#storedIndex) this.#count('ended with a snapshot ahead of the log');
  }
}
