import type { CredentialsProvider } from '#backup';

/** The state of the backup, as the leader sees it. */
export interface BackupStatus {
  /**
   * Backup lag: how long writes have been waiting to be uploaded, in milliseconds. A crash loses these writes. 0 if the
   * backup is up to date.
   */
  readonly ageMs: number;
  /** Time of the backup's latest state, as Unix time in milliseconds. Undefined until this node has read the backup. */
  readonly savedAtMs: number | undefined;
  /** Why the last attempt failed, or undefined if it succeeded. */
  readonly error: string | undefined;
}

/** Backup settings and callbacks for an application that embeds a server. */
export interface BackupHooks {
  /** Provides S3 credentials. Defaults to the `AWS_*` environment variables. */
  readonly credentials?: CredentialsProvider | undefined;
  /** Whether nodes discover each other through the backup. Default false. */
  readonly usesDiscovery?: boolean;
  /** Whether Redis clients wait during a failover, because they have no other node to go to. Default false. */
  readonly holdsClients?: boolean;
  /**
   * Whether this process has already served clients, either by hosting a node or by relaying to another process's node.
   * If so, it is not a new deployment, and does not request a handover of the backup. Default false.
   */
  readonly hasServed?: boolean;
  /** Called on the leader after each upload, and once per interval while uploads are failing or delayed. */
  readonly onStatus?: (status: BackupStatus) => void;
  /** Called when another cluster takes over the backup. This node becomes a standby and rejects all requests. */
  readonly onHandedOver?: () => void;
  /**
   * Called when a standby resumes serving, with data from its successor or from the backup. An embedded node's
   * connections stay open through a failover, unless they have subscriptions, tracking or a blocked command.
   */
  readonly onResumed?: () => void;
  /** Called when the node continues from a state that may be missing acknowledged writes, including during startup. */
  readonly onWritesLost?: () => void;
  /** Called during shutdown if the final upload failed, which means that the backup is missing acknowledged writes. */
  readonly onFinalUploadFailed?: () => void;
}
