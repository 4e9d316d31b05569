/** The state of a node's on-disk log. */
export interface RespDisk {
  /** The current sync policy, in terms of Redis's `appendfsync`. */
  readonly fsync: 'always' | 'everysec' | 'no';
  /** Whether all acknowledged writes would survive a crash of the machine. */
  readonly isSynced: boolean;
  /** Whether writes are being rejected because the disk is full. */
  readonly isFull: boolean;
  /** Resolves once all writes acknowledged before the call are on disk. Used under the `everysec` policy. */
  sync(): Promise<void>;
}
