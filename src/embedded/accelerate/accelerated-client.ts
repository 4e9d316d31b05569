import type { Clock } from '#base';
import type { ApplicationRead } from '#redis/thread';
import { type ApplicationCache, needsNode } from './application-cache.ts';
import { LocalReplies } from './local-replies.ts';
import { type ReplyShape, toClientReply } from './reply-shape.ts';

/** The state shared by all of a node's accelerated clients. */
export interface Acceleration {
  /** Undefined unless this process is hosting the node. */
  readonly cache: ApplicationCache | undefined;
  /** The commands that can run in the application's thread, keyed by name. */
  readonly reads: ReadonlyMap<string, ApplicationRead>;
  /** The host and port of `EmbeddedRedis.url`. */
  readonly address: string;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  accelerate(client: object): void;
  /** Warns the application, once per reason, that a client cannot be accelerated. */
  warnUnsupported(reason: string): void;
}

/** The adapter for a specific client library. */
export interface Library {
  /** The library's name in `CLIENT INFO`, and the newest major version whose reply decoding is tested. */
  readonly name: string;
  readonly newestMajor: number;
  /** Whether the client has no commands awaiting a reply. */
  isIdle(): boolean;
  /** Sends a command to the node. Resolves with the reply as the library decodes it by default. */
  query(args: readonly string[]): Promise<unknown>;
}

/** The connection state needed to serve a read locally. */
export interface Connection extends Pick<ReplyShape, 'nestsPairs' | 'mapPrototype'> {
  readonly database: number;
}

/** Commands that can change the connection's state, which must then be queried again. */
const stateCommands = /^(select|client|hello|auth|reset|monitor|[ps]?(un)?subscribe|quit)$/i;
const transactionEndCommands = /^(exec|discard|reset)$/i;
/** A state query can fail transiently, for example on a client timeout. It is retried after this many reads. */
const readsUntilRetry = 100;

/**
 * The library-independent logic of an accelerated client.
 *
 * The node is the authority on a connection's state. The first read queries it with `HELLO` and `CLIENT INFO`, which
 * also proves that the client has authenticated. The query is repeated after a reconnect, or after any command that can
 * change the state.
 *
 * Each read is either served or passed to the library synchronously. The library's timeouts, queues, tracing and async
 * context therefore apply to every read that has to wait.
 */
export class AcceleratedClient {
  readonly replies: LocalReplies;
  readonly #acceleration: Acceleration;
  readonly #library: Library;
  /**
   * The connection's state, or a promise during the query. `ineligible` means that all reads must go to the node, and
   * `failed` that the query failed.
   */
  #state: Connection | Promise<unknown> | 'unknown' | 'ineligible' | 'failed' = 'unknown';
  #readsSinceFailure = 0;
  /** Whether the client is between `MULTI` and `EXEC`, so that the node must queue its reads. */
  #isInTransaction = false;

  constructor(acceleration: Acceleration, library: Library) {
    this.#acceleration = acceleration;
    this.#library = library;
    this.replies = new LocalReplies(acceleration.clock.monotonicMs);
  }

  /**
   * Tries to serve a read locally. Returns the reply as the library would decode it, or `needsNode` if the command must
   * go to the node. The client must be connected and ready. The command's arguments start at `rawArgs[from]`.
   */
  tryRead(
    name: string,
    rawArgs: readonly unknown[],
    from: number,
    shapeOf: (connection: Connection) => ReplyShape,
  ): unknown {
    const { cache, reads } = this.#acceleration;
    const read = reads.get(name);
    if (!read || !cache || this.#isInTransaction) return needsNode;
    const state = this.#state;
    if (state === 'failed') this.#readsSinceFailure++;
    const isRetryDue = state === 'failed' && this.#readsSinceFailure > readsUntilRetry;
    if (state === 'unknown' || isRetryDue) this.#queryState();
    const isEligible = typeof state !== 'string' && !(state instanceof Promise);
    // Serve locally only while the client is idle, so that a read cannot overtake its earlier reads or writes.
    if (isEligible && this.#library.isIdle())
      try {
        const reply = cache.read(read, rawArgs, from, state.database);
        if (reply !== needsNode) {
          const value = toClientReply(reply, shapeOf(state));
          cache.countServed(read);
          return value;
        }
      } catch {
        // Only the library can decode this reply.
      }
    cache.countSent();
    return needsNode;
  }

  /** Delivers pending local replies, and tracks a command's effect on the connection. Call this before sending it. */
  beforeSend(name: string): void {
    this.replies.flush();
    if (stateCommands.test(name)) this.forgetState();
    if (this.#isInTransaction) this.#isInTransaction = !transactionEndCommands.test(name);
    else this.#isInTransaction = name.length === 'multi'.length && name.toLowerCase() === 'multi';
  }

  /** Sends reads to the node until the next state query completes, by which time all earlier commands have run. */
  forgetState(): void {
    this.#state = 'unknown';
  }

  /** Forgets the state and any open transaction, because the connection has closed. */
  reset(): void {
    this.forgetState();
    this.#isInTransaction = false;
  }

  /** Queries the connection's state in the background. The result is discarded if `forgetState` is called first. */
  #queryState(): void {
    const library = this.#library;
    // Send the query after the caller's commands, so that it does not displace them from a bounded queue.
    const query: Promise<void> = Promise.resolve()
      .then(async () => {
        if (this.#state !== query || this.#isInTransaction) return 'unknown' as const;
        const [hello, info] = await Promise.all([library.query(['HELLO']), library.query(['CLIENT', 'INFO'])]);
        return this.#checkEligibility(hello, String(info));
      })
      .catch(() => 'failed' as const)
      .then((state) => {
        if (this.#state === query) this.#state = state;
      });
    this.#state = query;
    this.#readsSinceFailure = 0;
  }

  /**
   * Derives the connection's state from the replies to `HELLO` and `CLIENT INFO`, and warns if the client is
   * unsupported. In `CLIENT INFO`, `redir=-1` means that tracking is off, and `flags=N` that the connection is in no
   * special mode. Only dcache reports the `node` field.
   */
  #checkEligibility(hello: unknown, info: string): Connection | 'ineligible' {
    const { name, newestMajor } = this.#library;
    const field = (key: string): string | undefined => new RegExp(`\\b${key}=(\\S*)`).exec(info)?.[1];
    const version = field('lib-name')?.startsWith(name) ? field('lib-ver') : undefined;
    if (field('node') === undefined || field('laddr') !== this.#acceleration.address)
      this.#acceleration.warnUnsupported('is not connected to redis.url');
    else if (Number.parseInt(version ?? '', 10) > newestMajor)
      this.#acceleration.warnUnsupported(
        `is ${name} ${version}, but this version of dcache supports ${name} only up to ${newestMajor}`,
      );
    else if (field('redir') !== '-1')
      this.#acceleration.warnUnsupported(
        'uses key tracking, such as clientSideCache, so its reads must go to the node',
      );
    else if (field('flags') === 'N') {
      const mapPrototype = Array.isArray(hello) ? undefined : Object.getPrototypeOf(hello);
      return { database: Number(field('db')), nestsPairs: field('resp') === '3', mapPrototype };
    }
    return 'ineligible';
  }
}
