/**
 * - `corrupt-snapshot`: the data is not a snapshot, or is incomplete. The store is unchanged.
 * - `unsupported-snapshot`: this version does not know the format of the snapshot.
 * - `bad-cursor`: the scan cursor is not from this store.
 * - `closed`: a snapshot or restorer was used after it was closed or finished.
 */
export type StoreErrorCode = 'corrupt-snapshot' | 'unsupported-snapshot' | 'bad-cursor' | 'closed';

/** The only error class of this package. A missing key is `undefined` or `false`, not an error. */
export class StoreError extends Error {
  override readonly name = 'StoreError';
  readonly code: StoreErrorCode;

  constructor(code: StoreErrorCode, message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
  }
}
