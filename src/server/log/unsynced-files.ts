import type { DiskFile, FileSystem } from '#raft';

/**
 * Wraps `files` to skip all syncs. A process crash loses nothing, because the operating system has the data. A machine
 * crash can lose anything, including a vote, so the caller must never reopen the files after such a crash
 * (docs/design/log.md#durability).
 */
export function withoutSyncs(files: FileSystem): FileSystem {
  return {
    ...files,
    syncDirectory: async () => {},
    open: async (path, mode) => unsyncedFile(await files.open(path, mode)),
  };
}

function unsyncedFile(file: DiskFile): DiskFile {
  return {
    size: () => file.size(),
    write: (bytes, position) => file.write(bytes, position),
    writeUnsynced: (bytes, position) => file.writeUnsynced(bytes, position),
    writeDurably: async (bytes, position) => {
      if (!file.tryWrite(bytes, position)) await file.writeUnsynced(bytes, position);
    },
    tryWrite: (bytes, position) => file.tryWrite(bytes, position),
    read: (into, position) => file.read(into, position),
    readSync: (into, position) => file.readSync(into, position),
    sync: async () => {},
    close: () => file.close(),
  };
}
