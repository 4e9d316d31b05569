import type { CredentialsProvider } from '@dcache/backup';

/** The state of the backup, as the leader sees it. */
export interface BackupStatus {
  /**
   * The time for which writes have waited for their upload, in milliseconds. A crash loses these. 0 if the backup has
   * all.
   */
  readonly ageMs: number;
  /** The time of the latest state in the backup, in milliseconds since 1970. Undefined before this node has read it. */
  readonly savedAtMs: number | undefined;
  /** Why the last attempt has failed. Undefined after a success. */
  readonly error: string | undefined;
}

/** What the program around a server gives to its backup, and learns of it. */
export interface BackupHooks {
  /** Default: from the variables `AWS_*`. */
  readonly credentials?: CredentialsProvider | undefined;
  /** Whether nodes find each other through the backup, and two of them have one voter. Default false. */
  readonly usesDiscovery?: boolean;
  /** Whether Redis clients wait during a failover, because they have no other node to go to. Default false. */
  readonly holdsClients?: boolean;
  /** Whether the program has used this data directory through another process, so that it is no new deployment. */
  readonly hasServed?: boolean;
  /** Called on the leader after each upload, and at each interval while uploads fail or are late. */
  readonly onStatus?: (status: BackupStatus) => void;
  /** Called when another cluster has taken over the backup. This node refuses all requests, and enters standby. */
  readonly onHandedOver?: () => void;
  /**
   * Called when a standby serves again, with the data of its successor or of the backup. The connections of an
   * embedded node stay open through a failover.
   */
  readonly onResumed?: () => void;
  /** Called when the data goes on from a state that may lack acknowledged writes. Also during the start. */
  readonly onWritesLost?: () => void;
  /** Called during a shutdown if the final upload has failed, so that the backup lacks acknowledged writes. */
  readonly onFinalUploadFailed?: () => void;
}
