export const syncBugs = [
  {
    name: 'never-syncs-a-file',
    story: 'snapshots, new segments and deferred frames stay in the page cache',
    file: 'raft/disk/file-system.ts',
    edits: [["await syncFile(this.#handle, 'datasync');", ';']],
  },
  {
    name: 'never-syncs-a-frame',
    story: 'a write is acknowledged when it is in the page cache',
    file: 'raft/disk/file-system.ts',
    edits: [['/* shouldSync */ true', 'false']],
  },
  {
    name: 'never-syncs-a-directory',
    story: 'the names of new files stay in the page cache',
    file: 'raft/disk/file-system.ts',
    edits: [['syncFile(directory)', 'Promise.resolve()']],
  },
].map((bug) => ({ ...bug, test: 'raft/disk/real-sync.long.test.ts' }));
