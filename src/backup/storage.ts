/** The content of an object. */
export interface Content {
  readonly chunks: readonly Uint8Array[];
  /** The SHA-256 of all chunks in hexadecimal. Object stores that verify it reject content corrupted in transit. */
  readonly sha256?: string;
  /** If true, `create` returns false instead of retrying if the object store throttles the write. */
  readonly mayBeThrottled?: boolean;
}

/**
 * An object store. Names have the form `directory/file` or `file`. Once written, an object is complete, durable and
 * immediately visible. All methods reject with a `BackupError`. Every implementation must pass
 * `storage.medium.test.ts`.
 */
export interface ObjectStorage {
  /** The location, for messages. It contains no secret. */
  readonly url: string;
  /** Reads an object. Resolves to undefined if it does not exist. */
  get(name: string): Promise<Uint8Array | undefined>;
  put(name: string, content: Content): Promise<void>;
  /**
   * Writes an object only if it does not exist. Among concurrent calls, one returns true. After a retry, false may mean
   * that the caller's own first attempt created the object.
   */
  create(name: string, content: Content): Promise<boolean>;
  /** Deletes an object. Succeeds if it does not exist. */
  delete(name: string): Promise<void>;
  /** Lists a directory's file names that sort after `after`, in ascending order and without the directory prefix. */
  list(directory: string, after?: string): AsyncIterable<string>;
}

/** S3 credentials, in the format returned by AWS SDK credential providers. */
export interface Credentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string | undefined;
  readonly expiration?: Date | undefined;
}

export type CredentialsProvider = () => Credentials | Promise<Credentials>;

export function sizeOf(chunks: readonly Uint8Array[]): number {
  return chunks.reduce((sum, chunk) => sum + chunk.length, 0);
}
