// Bugs in the rules for a state that is ahead of its disk (docs/design/log.md#slow-disks).

export const aheadBugs = [
  {
    name: 'replies-from-a-minority',
    story: 'a leader counts its own unwritten entries, and replies while only a minority has stored them',
    check: 'committed-on-a-quorum',
    options: { size: 3 },
    file: 'raft/core/replication.ts',
    edits: [
      [
        'state.acknowledge(state.id, first + positioned.length - 1);',
        'state.tracker.get(state.id)?.acknowledge(state.log.lastIndex); if (state.tracker.members.length === 1) tryCommit(state);',
      ],
    ],
  },
  {
    name: 'keeps-a-log-behind-its-snapshot',
    story: 'after a crash, a node continues a log that ends before its own snapshot',
    file: 'raft/disk/disk-storage.ts',
    edits: [['if (this.term(metadata.index) === metadata.term)', 'if (true)']],
  },
].map((bug) => ({ ...bug, simulation: 'ahead' }));

const limitBugs = [
  {
    name: 'changes-members-ahead-of-the-disk',
    story: 'a membership change takes effect before this node has stored it',
    edits: [['type !== EntryType.normal', 'false']],
  },
  {
    name: 'runs-ahead-without-limit',
    story: 'the unwritten entries of a hung disk fill the memory',
    edits: [['bytes > this.#maxBytes', 'false']],
  },
  {
    name: 'runs-ahead-of-a-full-disk',
    story: 'the state outgrows the space for its snapshot',
    edits: [[' || this.isSuspended', '']],
  },
].map((bug) => ({ ...bug, file: 'raft/core/apply-limit.ts', test: 'raft/core/apply-limit.test.ts' }));

const spaceBugs = [
  {
    name: 'snapshot-waits-for-the-log',
    story: 'a snapshot waits for the log, which waits for the space that only the snapshot can free',
    file: 'raft/snapshot/compactor.ts',
    edits: [['const file = await', 'await storage.append([], undefined); const file = await']],
  },
  {
    name: 'keeps-files-written-late',
    story: 'entries that were written after their compaction fill the disk',
    file: 'raft/disk/disk-storage.ts',
    edits: [['if (last >= this.firstIndex())', 'if (last < this.firstIndex()) return;']],
  },
  {
    name: 'starts-without-freeing-the-log',
    story: 'a start waits for the space that the obsolete log occupies',
    file: 'raft/disk/disk-storage.ts',
    edits: [['this.#segments.removeUpTo(metadata.index);', '']],
  },
].map((bug) => ({ ...bug, test: 'raft/slow-disk.waiting.test.ts' }));

/** The simulation has small entries, and frees each full disk in the end, so tests must find these. */
export const aheadTestBugs = [...limitBugs, ...spaceBugs];
