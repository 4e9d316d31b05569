/** The log of a node that has it on disk. */
export interface RespDisk {
  /** When writes are synced at present, as `appendfsync` of Redis names it. */
  readonly fsync: 'always' | 'everysec' | 'no';
  /** Whether all acknowledged writes would survive a crash of the machine. */
  readonly isSynced: boolean;
  /** Whether writes are refused because the disk is full. */
  readonly isFull: boolean;
  /** With `everysec`: resolves when all writes that were acknowledged before the call are synced. */
  sync(): Promise<void>;
}
