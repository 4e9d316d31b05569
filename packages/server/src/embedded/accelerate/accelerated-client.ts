import type { ApplicationRead } from '@dcache/redis/thread';
import { type ApplicationCache, unknown } from './application-cache.js';
import { Lane } from './lane.js';
import { type ReplyShape, shaped } from './reply-shape.js';

/** What all accelerated clients of a node share. */
export interface Acceleration {
  /** Undefined while this process has no node. */
  readonly cache: ApplicationCache | undefined;
  readonly reads: ReadonlyMap<string, ApplicationRead>;
  /** The host and port of `EmbeddedRedis.url`. */
  readonly address: string;
  accelerate(client: object): void;
  /** Tells the application once why a client gains nothing. */
  refuse(why: string): void;
}

/** The parts that depend on the library of a client. */
export interface Library {
  /** Its name in `CLIENT INFO`, and the newest major version whose replies are tested. */
  readonly name: string;
  readonly newestMajor: number;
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
 */
export class AcceleratedClient {
  readonly lane: Lane = new Lane();
  readonly #shared: Acceleration;
  readonly #library: Library;
  /** `unfit` if only the node can answer on this connection, `failed` if it has not told. A promise while the node is asked. */
  #state: Connection | Promise<unknown> | 'unknown' | 'unfit' | 'failed' = 'unknown';
  #readsSinceAsked = 0;
  #isInTransaction = false;

  constructor(shared: Acceleration, library: Library) {
    this.#shared = shared;
    this.#library = library;
  }

  /** Call it for each command that the client is given, when it is ready to send. Returns the read if it may be answered here. */
  readOf(name: string): ApplicationRead | undefined {
    const { cache, reads } = this.#shared;
    const read = reads.get(name);
    if (!read || !cache || this.#isInTransaction) return undefined;
    if (this.#state === 'unknown' || (this.#state === 'failed' && ++this.#readsSinceAsked > readsUntilRetry))
      this.#ask();
    if (typeof this.#state !== 'string') return read;
    cache.countSent();
    return undefined;
  }

  /** Call it before any other command is sent. */
  passes(name: string): void {
    this.lane.flush();
    if (changingState.test(name)) this.#state = 'unknown';
    if (this.#isInTransaction) this.#isInTransaction = !endingTransaction.test(name);
    else this.#isInTransaction = name.length === 5 && name.toLowerCase() === 'multi';
  }

  /** The connection has ended, or another one has begun. */
  reset(): void {
    this.lane.reset();
    this.#state = 'unknown';
  }

  /** Returns the reply as the library would decode it, or `unknown`. The arguments are in `given` from the position `from` on. */
  answer(
    read: ApplicationRead,
    given: readonly unknown[],
    from: number,
    shapeOf: (connection: Connection) => ReplyShape,
  ): unknown {
    const { cache } = this.#shared;
    const state = this.#state;
    if (!cache || typeof state === 'string' || state instanceof Promise) return unknown;
    const reply = cache.read(read, given, from, state.database);
    if (reply === unknown) return unknown;
    try {
      const value = shaped(reply, shapeOf(state));
      cache.countAnswered(read);
      return value;
    } catch {
      return unknown;
    }
  }

  /** A result of `readOf` goes to the node after all. */
  countSent(): void {
    this.#shared.cache?.countSent();
  }

  #ask(): void {
    const library = this.#library;
    this.lane.flush();
    const asking = Promise.all([library.ask(['HELLO']), library.ask(['CLIENT', 'INFO'])]).then(
      ([hello, info]) => end(this.#connectionOf(hello, String(info))),
      () => end('failed'),
    );
    const end = (state: Connection | 'unfit' | 'failed'): void => {
      if (this.#state === asking) this.#state = state;
    };
    this.#state = asking;
    this.#readsSinceAsked = 0;
    this.lane.track(asking);
  }

  #connectionOf(hello: unknown, info: string): Connection | 'unfit' {
    const { name, newestMajor } = this.#library;
    const field = (named: string): string | undefined => new RegExp(`\\b${named}=(\\S*)`).exec(info)?.[1];
    const version = field('lib-name')?.startsWith(name) ? field('lib-ver') : undefined;
    if (field('node') === undefined || field('laddr') !== this.#shared.address)
      this.#shared.refuse('is not connected to redis.url');
    else if (Number.parseInt(version ?? '', 10) > newestMajor)
      this.#shared.refuse(`is ${name} ${version}, and this version of dcache knows ${name} up to ${newestMajor}`);
    // The node must see the reads of a client that tracks its keys.
    else if (field('flags') === 'N' && field('redir') === '-1') {
      const mapPrototype = Array.isArray(hello) ? undefined : Object.getPrototypeOf(hello);
      return { database: Number(field('db')), nestsPairs: field('resp') === '3', mapPrototype };
    }
    return 'unfit';
  }
}
