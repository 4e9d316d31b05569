/** The content of an object. */
export interface Content {
  readonly chunks: readonly Uint8Array[];
  /** The SHA-256 of all chunks in hexadecimal. A storage that can check it refuses what was changed on the way. */
  readonly sha256?: string;
  /** With true, `create` returns false instead of retrying if the object store throttles the write. */
  readonly mayBeThrottled?: boolean;
}

/**
 * A place with named objects. A name has the form `folder/file` or `file`. A written object is complete, durable and visible at once.
 * All methods reject with a `BackupError`.
 *
 * Every implementation passes the tests in `storage.medium.test.ts`.
 */
export interface ObjectStorage {
  /** The place, for messages. It contains no secret. */
  readonly url: string;
  /** Undefined if the object does not exist. */
  get(name: string): Promise<Uint8Array | undefined>;
  put(name: string, content: Content): Promise<void>;
  /** Writes an object only if it does not exist. Of concurrent calls, one returns true. After a retry, false can mean the own object. */
  create(name: string, content: Content): Promise<boolean>;
  /** A missing object is no error. */
  delete(name: string): Promise<void>;
  /** The files of a folder in ascending order, without the name of the folder. */
  list(folder: string, after?: string): AsyncIterable<string>;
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
