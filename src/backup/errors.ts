/**
 * - `storage`: the object store is unreachable or rejects a request
 * - `unsupported`: the object store ignores conditional writes, or a newer version wrote the backup
 * - `unknown-key`: an object is intact, but its key is not configured
 * - `damaged`: an object is truncated, modified or missing
 * - `not-found`: there is no backup, or no state for the requested time
 * - `foreign`: the location contains another cluster's backup
 */
export type BackupErrorCode = 'storage' | 'unsupported' | 'unknown-key' | 'damaged' | 'not-found' | 'foreign';

export class BackupError extends Error {
  override readonly name = 'BackupError';
  readonly code: BackupErrorCode;
  /** Whether the volume or bucket has run out of space. */
  readonly isFull: boolean;

  constructor(code: BackupErrorCode, message: string, options?: ErrorOptions & { readonly isFull?: boolean }) {
    super(message, options);
    this.code = code;
    this.isFull = options?.isFull ?? isFull(options?.cause);
  }
}

export function isDamage(error: unknown): error is BackupError {
  return error instanceof BackupError && error.code === 'damaged';
}

/** Whether a volume or bucket rejected an object because it is full. */
export function isFull(error: unknown): boolean {
  return error instanceof BackupError && error.isFull;
}

/** An intact object has a format that only a newer version can read. */
export class NewerFormatError extends BackupError {
  constructor(message: string) {
    super('unsupported', message);
  }
}

/**
 * No configured key decrypts an intact object. This extends `NewerFormatError`, because in both cases a writer must
 * assume that a successor wrote the object.
 */
export class UnknownKeyError extends NewerFormatError {
  override readonly code: BackupErrorCode = 'unknown-key';
}
