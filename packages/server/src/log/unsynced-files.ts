import type { DiskFile, FileSystem } from '@dcache/raft';

/**
 * Returns `files` without any sync. A crash of the process loses nothing, because the operating system has the data. After a crash of
 * the machine, the files can lack any part, also a vote. So the caller must never open them again then (docs/design/log.md#durability).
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
