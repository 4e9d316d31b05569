/** The state of a node's on-disk log. */
export interface RespDisk {
  /** The current sync policy, in terms of Redis's `appendfsync`. */
  readonly fsync: 'always' | 'everysec' | 'no';
  /** Whether all acknowledged writes would survive a crash of the machine. */
  readonly isSynced: boolean;
  /** Whether writes are refused because the disk is full. */
  readonly isFull: boolean;
  /** With `everysec`: resolves when all writes that were acknowledged before the call are synced. */
  sync(): Promise<void>;
}
