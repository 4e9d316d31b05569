import type { DiskFile, FileSystem } from '#raft';
import type { Scheduler } from '../scheduler.ts';
import type { VirtualProcess } from './process.ts';

/**
 * Returns `files` with syncs that take `syncMs()` of virtual time, during which the process may be paused or end. For a
 * mutation test, syncs can also do nothing. `isLogWrite` tells writes of entries from the syncs of other files.
 */
export function slowFileSystem(
  files: FileSystem,
  scheduler: Scheduler,
  process: VirtualProcess,
  syncMs: (isLogWrite: boolean) => number,
  isLying: boolean,
): FileSystem {
  const passed = (isLogWrite = false): Promise<void> =>
    new Promise((resolve) => {
      scheduler.after(syncMs(isLogWrite), () => process.post(resolve));
    });
  return {
    ...files,
    syncDirectory: async (path) => {
      await passed();
      await files.syncDirectory(path);
    },
    open: async (path, mode) => slowFile(await files.open(path, mode), passed, isLying),
  };
}

function slowFile(file: DiskFile, passed: (isLogWrite?: boolean) => Promise<void>, isLying: boolean): DiskFile {
  return {
    size: () => file.size(),
    write: (bytes, position) => file.write(bytes, position),
    writeUnsynced: (bytes, position) => file.writeUnsynced(bytes, position),
    tryWrite: (bytes, position) => file.tryWrite(bytes, position),
    read: (into, position) => file.read(into, position),
    readSync: (into, position) => file.readSync(into, position),
    close: () => file.close(),
    writeDurably: async (bytes, position) => {
      await file.write(bytes, position);
      await passed(/* isLogWrite */ true);
      if (!isLying) await file.sync();
    },
    sync: async () => {
      await passed();
      if (!isLying) await file.sync();
    },
  };
}
