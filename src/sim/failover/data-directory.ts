import { SeededRandom } from '#base';
import { DiskStorage, MemoryStorage } from '#raft';
import { SimulatedDisk } from '#raft/testing';
import { LocalLog, Volume } from '#server/simulation';
import type { VirtualProcess } from '../platform/process.ts';
import { slowFileSystem } from '../platform/slow-disk.ts';
import type { Scheduler } from '../scheduler.ts';

const directory = '/data';

/** The log of an instance: on a disk that outlives its processes, or in memory. */
export class DataDirectory {
  readonly raftId: number;
  readonly disk: SimulatedDisk | undefined;
  minSyncMs = 0;
  maxSyncMs = 2;
  /** No sync ends before this time. */
  hangsUntilMs = 0;
  /** The content of each `IdFile`, by name. */
  readonly files: Map<string, string> = new Map();

  /** `seed` chooses what a power failure leaves of unsynced writes. */
  constructor(raftId: number, isDurable: boolean, seed: number = raftId) {
    this.raftId = raftId;
    this.disk = isDurable ? new SimulatedDisk({ random: new SeededRandom(seed) }) : undefined;
  }

  /** As a snapshot of the volume, also while its node runs. */
  async copy(): Promise<DataDirectory> {
    const copy = new DataDirectory(this.raftId, true);
    const paths = this.disk!.list(directory).map((name) => `${directory}/${name}`);
    const contents = paths.map((path) => this.disk!.contents(path).slice());
    copy.disk!.makeDirectory(directory);
    for (const [at, path] of paths.entries()) await copy.disk!.open(path, 'create').writeDurably(contents[at]!, 0);
    for (const path of [directory, '/']) copy.disk!.syncDirectory(path);
    return copy;
  }

  async open(scheduler: Scheduler, process: VirtualProcess, fsync: 'always' | 'everysec'): Promise<LocalLog> {
    const { raftId } = this;
    const { clock } = process;
    const syncMs = (): number =>
      Math.max(this.minSyncMs + scheduler.between(0.1, this.maxSyncMs), this.hangsUntilMs - scheduler.nowMs);
    const fileSystem = this.disk && slowFileSystem(this.disk.mount(), scheduler, process, syncMs, false);
    const options = { directory, nodeId: raftId, segmentBytes: 65_536, clock, fsync, random: new SeededRandom(raftId) };
    const disk = fileSystem && (await DiskStorage.open({ ...options, fileSystem }));
    const log = new LocalLog(disk ?? new MemoryStorage(), raftId, disk, '', disk !== undefined);
    const device = this.disk;
    if (disk && device && Number.isFinite(device.capacityBytes))
      log.volume = new Volume(disk, options.segmentBytes, async () =>
        Math.max(0, device.capacityBytes - device.usedBytes),
      );
    await log.volume?.measure();
    return log;
  }
}
