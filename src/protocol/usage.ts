/** The amount of work that clients have caused. */
export interface UsageCounts {
  requests: number;
  errors: number;
  hits: number;
  misses: number;
  /** Bodies for HTTP, request messages and returned values for gRPC, and all bytes for the Redis protocol. */
  receivedBytes: number;
  sentBytes: number;
}

/** The clients at one IP address that use one token and one protocol. */
export interface CallerUsage extends UsageCounts {
  readonly token: string;
  readonly protocol: string;
  readonly host: string;
}

export interface TokenUsage extends UsageCounts {
  readonly name: string;
  /** Empty if the token has been removed. */
  readonly role: string;
  readonly prefix: string;
  /** The Redis databases to which the token is confined. Empty if it has no `db=`. */
  readonly databases: readonly number[];
  /** The size of all entries in `databases`. */
  readonly liveBytes: number;
  /** When the token was last used, as Unix time in milliseconds, or 0 if not since the node started. */
  readonly lastUsedMs: number;
}

/** One slow request. */
export interface SlowRequest {
  readonly protocol: string;
  readonly verb: string;
  /** The first 64 bytes of the key as text, with escapes for characters that cannot be printed. */
  readonly key: string;
  readonly ms: number;
  /** When the request finished, as Unix time in milliseconds. */
  readonly atMs: number;
  /** The error code, if the request failed. */
  readonly error?: string | undefined;
  /** The client's `host:port`, and the name of its token. */
  readonly address: string;
  readonly token: string;
  /** The size of the request, or of the response if that is known and larger. */
  readonly bytes: number;
  /** Where most of the time went: `upload`, `leader`, `disk`, `engine`, or `node` for this node's own work. */
  readonly cause: string;
}

/** The callers of a node since it started. */
export interface Activity {
  readonly tokens: readonly TokenUsage[];
  /** The busiest first. */
  readonly callers: readonly CallerUsage[];
  /** The slowest requests of the last ten minutes, slowest first. */
  readonly slowest: readonly SlowRequest[];
}

export function noUsage(): UsageCounts {
  return { requests: 0, errors: 0, hits: 0, misses: 0, receivedBytes: 0, sentBytes: 0 };
}

export function addUsage(total: UsageCounts, more: UsageCounts): void {
  total.requests += more.requests;
  total.errors += more.errors;
  total.hits += more.hits;
  total.misses += more.misses;
  total.receivedBytes += more.receivedBytes;
  total.sentBytes += more.sentBytes;
}

/**
 * Counts the requests that one connection makes with one token. It announces itself to its owner when it has something
 * to report, so that neither idle nor closed connections need to be tracked.
 */
export class Usage {
  readonly token: string;
  readonly protocol: string;
  /** The client's `host:port`. */
  readonly address: string;
  readonly #onActive: (usage: Usage) => void;
  #counts: UsageCounts | undefined;

  constructor(token: string, protocol: string, address: string, onActive: (usage: Usage) => void) {
    this.token = token;
    this.protocol = protocol;
    this.address = address;
    this.#onActive = onActive;
  }

  /** The counts since the last `take`. Add to them immediately, and do not keep the object. */
  get counts(): UsageCounts {
    if (this.#counts) return this.#counts;
    this.#onActive(this);
    this.#counts = noUsage();
    return this.#counts;
  }

  countRead(isHit: boolean): void {
    if (isHit) this.counts.hits++;
    else this.counts.misses++;
  }

  take(): UsageCounts {
    const counts = this.#counts ?? noUsage();
    this.#counts = undefined;
    return counts;
  }
}
