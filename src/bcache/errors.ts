import { shareAcrossCopies } from '#base';

/** The values of `CacheError.code`. */
export type CacheErrorCode =
  /** Another process is using the listen address. */
  | 'address-in-use'
  /** The listen address does not belong to this machine, or this process may not use it. */
  | 'cannot-listen'
  /** Another live node has the same ID. */
  | 'duplicate-id'
  /** The value contains something that structured clone does not support, such as a function, a symbol or a promise. */
  | 'not-cloneable'
  /** The value is larger than `maxBytes` or than the maximum size of a message. */
  | 'too-large'
  /** A peer belongs to another cluster, uses another key, or has an unsupported protocol version. */
  | 'handshake-refused'
  /** A node on the same `redisBus` uses another Redis database, and is ignored. */
  | 'other-database'
  /** A peer could not be reached. The node keeps retrying. */
  | 'unreachable'
  /** None of the `peers` responded. The node keeps retrying. */
  | 'join-failed'
  /** A peer sent an invalid message, which was ignored. */
  | 'nonsense'
  /** The `codec` or the `classes` cannot decode a value from a peer, which may run different code. It is treated as a miss. */
  | 'unreadable'
  /** The second tier is unavailable, so it does not have all writes. */
  | 'store-unavailable'
  /** Values were evicted before they were saved to the second tier. `keys` lists them. */
  | 'writes-lost'
  /** A filler did not settle within `hardTimeout`. */
  | 'fill-timeout'
  /** An update did not finish within `hardTimeout`. */
  | 'update-timeout'
  /** The node that coordinates a key failed before it confirmed an update. */
  | 'update-unconfirmed'
  /** An updater is waiting for another update of the same key. */
  | 'recursive-update'
  /** A saved file is damaged, has a newer format, or is not a saved file. */
  | 'damaged-file'
  /** A filler is waiting for its own key, either directly or through another filler. */
  | 'recursive-fill'
  /** Listeners that modify the cache have caused an infinite loop of events. */
  | 'endless-events'
  /** The cache was closed. */
  | 'closed';

/** A runtime error. `cause` holds the underlying error. Invalid arguments throw an `ArgumentError` instead. */
export class CacheError extends Error {
  static {
    shareAcrossCopies(CacheError, 'CacheError');
  }

  override readonly name = 'CacheError';
  readonly code: CacheErrorCode;
  /** For `writes-lost`, the first 1,000 affected keys. */
  declare readonly keys?: readonly { readonly namespace: string; readonly key: string }[];

  constructor(code: CacheErrorCode, message: string, options: ErrorOptions & Pick<CacheError, 'keys'> = {}) {
    super(message, options);
    this.code = code;
    if (options.keys !== undefined) this.keys = options.keys;
  }
}
