/** The node's continuous backup to an object store, as Redis commands see it. */
export interface RespBackup {
  /** Whether this node is uploading a snapshot. */
  readonly isSaving: boolean;
  /** Whether this node's last `BGSAVE` failed, or the continuous backup is currently failing. */
  readonly hasSaveFailed: boolean;
  /**
   * Updates the node's `Availability` immediately if the lease that allows writing to the backup has expired. Call this
   * whenever client input arrives.
   */
  checkLease(): void;
  /**
   * Starts uploading all acknowledged writes and a snapshot. Returns a promise if the node cannot accept the request
   * yet. Throws or rejects with a `DcacheError` if the node cannot save.
   */
  save(): Promise<void> | void;
  /** Resolves with the Unix time of the latest backed-up state, in milliseconds, or undefined if it is unknown. */
  savedAtMs(): Promise<number | undefined>;
  /** Returns locally known state, without querying the object store. */
  stats(): { readonly savedAtMs: number | undefined };
}
