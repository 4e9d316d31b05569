import type { Clock } from '@dcache/base';
import type { ApplicationRead } from '@dcache/redis/thread';
import { type ApplicationCache, unknown } from './application-cache.js';
import { LocalReplies } from './local-replies.js';
import { type ReplyShape, shaped } from './reply-shape.js';

/** What all accelerated clients of a node share. */
export interface Acceleration {
  /** Undefined while this process has no node. */
  readonly cache: ApplicationCache | undefined;
  readonly reads: ReadonlyMap<string, ApplicationRead>;
  /** The host and port of `EmbeddedRedis.url`. */
  readonly address: string;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  accelerate(client: object): void;
  /** Tells the application once why a client gains nothing. */
  refuse(why: string): void;
}

/** The parts that depend on the library of a client. */
export interface Library {
  /** Its name in `CLIENT INFO`, and the newest major version whose replies are tested. */
  readonly name: string;
  readonly newestMajor: number;
  /** Whether no command of the client waits for its reply. */
  isIdle(): boolean;
  /** Sends a command to the node. Resolves with the reply as the library decodes it by default. */
  ask(args: readonly string[]): Promise<unknown>;
}

/** What a read needs to know about the connection. */
export interface Connection extends Pick<ReplyShape, 'nestsPairs' | 'mapPrototype'> {
  readonly database: number;
}

/** After these commands, the node is asked for the state of the connection again. */
const changingState = /^(select|client|hello|auth|reset|monitor|[ps]?(un)?subscribe|quit)$/i;
const endingTransaction = /^(exec|discard|reset)$/i;
/** The question can fail for a passing reason, such as a timeout of the client. It is repeated after this many reads. */
const readsUntilRetry = 100;

/**
 * What the accelerated clients of all libraries have in common. The node is the authority on the state of a connection. The first
 * read asks it with `HELLO` and `CLIENT INFO`, which also prove that the client has logged in. The same happens after a command that
 * can change this state, and on a new connection.
 *
 * A read is either answered during its call, or passed to the library during its call. So the timeouts, queues, tracing and async
 * context of the library apply to every read that waits.
 */
export class AcceleratedClient {
  readonly replies: LocalReplies;
  readonly #shared: Acceleration;
  readonly #library: Library;
  /** `unfit` if only the node can answer on this connection, `failed` if it has not told. A promise while the node is asked. */
  #state: Connection | Promise<unknown> | 'unknown' | 'unfit' | 'failed' = 'unknown';
  #readsSinceAsked = 0;
  #isInTransaction = false;

  constructor(shared: Acceleration, library: Library) {
    this.#shared = shared;
    this.#library = library;
    this.replies = new LocalReplies(shared.clock.monotonicMs);
  }

  /**
   * Returns the reply as the library would decode it, or `unknown` if the command must go to the node. The client must be ready to send.
   * The arguments are in `given` from the position `from` on.
   */
  answer(
    name: string,
    given: readonly unknown[],
    from: number,
    shapeOf: (connection: Connection) => ReplyShape,
  ): unknown {
    const { cache, reads } = this.#shared;
    const read = reads.get(name);
    if (!read || !cache || this.#isInTransaction) return unknown;
    const state = this.#state;
    if (state === 'unknown' || (state === 'failed' && ++this.#readsSinceAsked > readsUntilRetry)) this.#ask();
    // A read must see the earlier writes of its client, and nothing older than its earlier reads.
    if (typeof state !== 'string' && !(state instanceof Promise) && this.#library.isIdle())
      try {
        const reply = cache.read(read, given, from, state.database);
        if (reply !== unknown) {
          const value = shaped(reply, shapeOf(state));
          cache.countAnswered(read);
          return value;
        }
      } catch {
        // Only the library can decode this reply.
      }
    cache.countSent();
    return unknown;
  }

  /** Call it before a command goes to the node. */
  passes(name: string): void {
    this.replies.flush();
    if (changingState.test(name)) this.forgetState();
    if (this.#isInTransaction) this.#isInTransaction = !endingTransaction.test(name);
    else this.#isInTransaction = name.length === 5 && name.toLowerCase() === 'multi';
  }

  /** Reads go to the node until it has described the connection again. It has then run all earlier commands. */
  forgetState(): void {
    this.#state = 'unknown';
  }

  /** The connection has ended, and its transaction with it. */
  reset(): void {
    this.forgetState();
    this.#isInTransaction = false;
  }

  #ask(): void {
    const library = this.#library;
    // The questions follow the commands of the caller, so that they do not take their places in a queue with a limit.
    const asking: Promise<void> = Promise.resolve()
      .then(async () => {
        if (this.#state !== asking || this.#isInTransaction) return 'unknown' as const;
        const [hello, info] = await Promise.all([library.ask(['HELLO']), library.ask(['CLIENT', 'INFO'])]);
        return this.#connectionOf(hello, String(info));
      })
      .catch(() => 'failed' as const)
      .then((state) => {
        if (this.#state === asking) this.#state = state;
      });
    this.#state = asking;
    this.#readsSinceAsked = 0;
  }

  #connectionOf(hello: unknown, info: string): Connection | 'unfit' {
    const { name, newestMajor } = this.#library;
    const field = (named: string): string | undefined => new RegExp(`\\b${named}=(\\S*)`).exec(info)?.[1];
    const version = field('lib-name')?.startsWith(name) ? field('lib-ver') : undefined;
    if (field('node') === undefined || field('laddr') !== this.#shared.address)
      this.#shared.refuse('is not connected to redis.url');
    else if (Number.parseInt(version ?? '', 10) > newestMajor)
      this.#shared.refuse(`is ${name} ${version}, and this version of dcache knows ${name} up to ${newestMajor}`);
    else if (field('redir') !== '-1')
      this.#shared.refuse('tracks its keys, as with clientSideCache, so the node must see its reads');
    else if (field('flags') === 'N') {
      const mapPrototype = Array.isArray(hello) ? undefined : Object.getPrototypeOf(hello);
      return { database: Number(field('db')), nestsPairs: field('resp') === '3', mapPrototype };
    }
    return 'unfit';
  }
}
