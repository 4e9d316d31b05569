/**
 * Continuous backup of a cluster to an S3-compatible object store or a directory. A backup is a chain of records with
 * the cluster's log entries, plus snapshots of its state.
 *
 * ```ts
 * import { Archive, openStorage, rebuild } from '#backup';
 *
 * const { entries, timeMs } = await rebuild(new Archive(openStorage('file:///var/backups/cache')));
 * ```
 *
 * Reading order: `record.ts` (the format), `archive.ts` (the objects), `replay.ts`, `claim.ts` (one writer),
 * `storage.ts`.
 */
export { Archive, type Checkpoint, type Head, originOf, type RecordDraft, senderIn } from './archive.ts';
export { audit } from './audit.ts';
export { abandonClaim, type ClaimOptions, claim, claimAfter, isPendingRequest } from './claim.ts';
export { EntryBuffer } from './entry-buffer.ts';
export { BackupError, type BackupErrorCode, isDamage, isFull, NewerFormatError } from './errors.ts';
export { withHedging } from './hedged-storage.ts';
export { listBackup, type RebuiltState, rebuild, type SavedState, verifyObjects } from './inspect.ts';
export { BackupKeys } from './keys.ts';
export { openStorage, type StorageOptions } from './open-storage.ts';
export type { DiskKind, Position, Snapshot, WriterHosts } from './record.ts';
export { formatTime, Replay, type ReplayOptions } from './replay.ts';
export { prune } from './retention.ts';
export { firstPosition, rewind, rewindPrefix, skippedRevisions } from './rewind.ts';
export type { Content, Credentials, CredentialsProvider, ObjectStorage } from './storage.ts';
export { isTestObject, sweepTestObjects, withTestCleanup } from './test-objects.ts';
export { testConditionalWriteAtomicity } from './write-race.ts';
