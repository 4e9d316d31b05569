import type { LogStorage, RaftStatus } from '#raft';
import { Violation } from '../violation.ts';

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

/** Checks that a majority has stored what a node has applied when it replies. Only runs with hung logs check this. */
export function checkStored(
  { id, appliedIndex, confState }: RaftStatus,
  members: Iterable<{ readonly ahead: AheadOfDisk }>,
): void {
  const logs = Array.from(members, ({ ahead }) => ahead);
  if (logs.every(({ logHangsUntilMs }) => logHangsUntilMs === 0) || confState.votersOutgoing.length > 0) return;
  // The entry may have been committed before the newest voter was added.
  const neededCount = Math.floor((confState.voters.length - 1) / 2) + 1;
  const count = logs.filter(({ maxStoredIndex }) => maxStoredIndex >= appliedIndex).length;
  if (count < neededCount)
    throw new Violation(
      'committed-on-a-quorum',
      `node ${id} replies at entry ${appliedIndex}, which ${count} disks have`,
    );
}

/** Counts how often the processes of one member end with applied entries that their log has not stored. */
export class AheadOfDisk {
  /** No write of entries completes before this time. Other files, such as snapshots, are not affected. */
  logHangsUntilMs = 0;
  /** The highest index that the log has ever stored. */
  maxStoredIndex = 0;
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
    this.#recordStored(storage.lastIndex());
    if (this.#storedIndex < this.#appliedIndexAtEnd) this.#count('restarted without applied entries');
    this.#appliedIndexAtEnd = 0;
    const append = storage.append.bind(storage);
    storage.append = (entries, hardState, isAlone) => {
      const written = append(entries, hardState, isAlone);
      const index = storage.lastIndex();
      const record = (): void => {
        if (this.#storage === storage) this.#recordStored(index);
      };
      if (written === undefined) record();
      // The node handles a failed write.
      else written.then(record, () => {});
      return written;
    };
  }

  #recordStored(index: number): void {
    this.#storedIndex = index;
    this.maxStoredIndex = Math.max(this.maxStoredIndex, index);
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
