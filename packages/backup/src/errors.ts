/**
 * - `storage`: the storage cannot be reached, or refuses a request
 * - `unsupported`: the storage ignores conditions, or a newer version wrote the backup
 * - `unknown-key`: an object is intact, but its key was not given
 * - `damaged`: an object is cut, changed or missing
 * - `not-found`: there is no backup, or none of this time
 * - `foreign`: the place has the backup of another cluster
 */
export type BackupErrorCode = 'storage' | 'unsupported' | 'unknown-key' | 'damaged' | 'not-found' | 'foreign';

export class BackupError extends Error {
  override readonly name = 'BackupError';
  readonly code: BackupErrorCode;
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

/** Whether a volume or a bucket has refused an object for want of room. */
export function isFull(error: unknown): boolean {
  return error instanceof BackupError && error.isFull;
}

/** An intact object has a format that only a newer version can read. */
export class NewerFormatError extends BackupError {
  constructor(message: string) {
    super('unsupported', message);
  }
}

/** No given key reads an intact object. As with a newer format, a writer must take such a record for a successor's. */
export class UnknownKeyError extends NewerFormatError {
  override readonly code: BackupErrorCode = 'unknown-key';
}
