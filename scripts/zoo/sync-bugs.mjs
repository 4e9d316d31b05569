export const syncBugs = [
  {
    name: 'never-syncs-a-file',
    story: 'snapshots, new segments and deferred frames stay in the page cache',
    file: 'raft/dist/disk/file-system.js',
    edits: [["await syncFile(this.#handle, 'datasync');", ';']],
  },
  {
    name: 'never-syncs-a-frame',
    story: 'a write is acknowledged when it is in the page cache',
    file: 'raft/dist/disk/file-system.js',
    edits: [['/* shouldSync */ true', 'false']],
  },
  {
    name: 'never-syncs-a-directory',
    story: 'the names of new files stay in the page cache',
    file: 'raft/dist/disk/file-system.js',
    edits: [['syncFile(directory)', 'Promise.resolve()']],
  },
].map((bug) => ({ ...bug, test: 'raft/dist/disk/real-sync.long.test.js' }));
