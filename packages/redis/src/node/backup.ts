/** The continuous backup of a node. */
export interface RespBackup {
  /** Whether this node is uploading a snapshot. */
  readonly isSaving: boolean;
  /** Whether the last `BGSAVE` of this node has failed, or the continuous backup fails. */
  readonly hasSaveFailed: boolean;
  /** Call when input arrives. Immediately updates the availability if the writer's lease has expired. */
  checkLease(): void;
  /**
   * Starts uploading all acknowledged writes and a snapshot. Returns a promise if the request must wait for admission.
   * Throws or rejects with a `DcacheError` if the node cannot save.
   */
  save(): Promise<void> | void;
  /** The time of the latest state in the backup, in milliseconds since 1970. Undefined if it is unknown. */
  savedAtMs(): Promise<number | undefined>;
  /** Returns locally known state, without querying the object store. */
  stats(): { readonly savedAtMs: number | undefined };
}

/** Whether a node with a backup can serve current data. */
export type Availability =
  /** With `electing`, commands wait at their admission, because a leader is expected in a moment. */
  | { readonly kind: 'normal' | 'electing'; readonly reason?: undefined }
  /** Commands fail. With `failing-over`, they first wait for a limited time: see `RespServer.holdsCommands`. */
  | { readonly kind: 'failing-over' | 'unavailable'; readonly reason: string };

/** The outages of an embedded node, whose clients have no other node to go to. */
export interface RespOutage {
  /** Whether the outage is temporary: the node recently lost or changed its leader, and expects to serve again. */
  checkTransient(): boolean;
}
