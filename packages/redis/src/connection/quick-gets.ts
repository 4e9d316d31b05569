import { noBytes } from '@dcache/base';
import type { FindView } from '@dcache/state';
import { hasExpired, type StoredValue } from '@dcache/store';
import type { RespClient } from '../command/command.js';
import type { RespCache } from '../node/cache.js';
import { beginsWithGet } from '../shared/get-fast-path.js';
import { maxAheadBytes } from './unread-replies.js';

/** What `QuickGets` needs of its connection. */
export interface QuickConnection {
  readonly client: RespClient;
  /** Whether no command, reply or message is pending. */
  readonly isIdle: boolean;
  /** Sends replies at once. Only allowed while the connection is idle. */
  send(replies: Uint8Array): void;
  /** Gives received bytes to the general path, which reads them in a later turn. */
  giveBack(bytes: Uint8Array): void;
}

/** GET on a connection on which nothing else is pending. It needs neither the queue of replies nor objects for its arguments. */
export class QuickGets {
  readonly #connection: QuickConnection;
  /** Bytes that begin with a GET, and wait for the read barrier. */
  #held: Uint8Array | undefined;

  constructor(connection: QuickConnection) {
    this.#connection = connection;
  }

  /** Whether a GET waits for the read barrier. */
  get isReading(): boolean {
    return this.#held !== undefined;
  }

  /** Runs the GETs at the beginning of `chunk`. Returns the position of the first unprocessed byte. */
  run(chunk: Uint8Array): number {
    if (!this.isReading && beginsWithGet(chunk) && this.#isAllowed()) return this.#runGets(chunk);
    this.release();
    return 0;
  }

  #isAllowed(): boolean {
    const { client, isIdle } = this.#connection;
    return isIdle && isPlain(client) && !client.server.metrics.tellsEach;
  }

  /** Moves what waits here to the general path. Call it before anything else is added to the queue. */
  release(): void {
    if (this.#held) this.#connection.giveBack(this.#held);
    this.#held = undefined;
  }

  #runGets(chunk: Uint8Array): number {
    const { client } = this.#connection;
    if (!client.server.hasCache) return 0;
    const views = client.server.cache.views();
    if (!(views instanceof Promise)) return views ? this.#answerGets(chunk, views, performance.now()) : 0;
    // The general path counts the memory of more bytes, and reports a failure of the barrier.
    if (chunk.length > maxAheadBytes) {
      views.catch(() => {});
      return 0;
    }
    this.#held = chunk;
    const startMs = performance.now();
    const end = (find?: FindView): void =>
      client.server.guard.run(
        'client',
        () => this.#answerHeld(chunk, find, startMs),
        () => client.end(),
      );
    // The general path waits for a leader, or reports the error.
    views.then(end, () => end());
    return chunk.length;
  }

  #answerHeld(chunk: Uint8Array, find: FindView | undefined, startMs: number): void {
    if (this.#held !== chunk) return;
    this.#held = undefined;
    const { cache } = this.#connection.client.server;
    const at = find && this.#isAllowed() ? this.#answerGets(chunk, untilDue(find, cache), startMs) : 0;
    if (at < chunk.length) this.#connection.giveBack(chunk.subarray(at));
  }

  #answerGets(chunk: Uint8Array, find: FindView, startMs: number): number {
    const { client } = this.#connection;
    const { server, writer } = client;
    const { gets, accounting } = server;
    const at = gets.run(chunk, find, writer.version);
    if (gets.count === 0) return 0;
    client.lastCommand = 'get';
    client.lastMs = server.clock.monotonicMs();
    server.commands += gets.count;
    this.#connection.send(gets.take());
    accounting.gets(gets, startMs);
    return at;
  }
}

/** Whether the state of the connection does not affect simple commands. */
export function isPlain(client: RespClient): boolean {
  const { access, database, isSubscribed, replies, server, tracking, transaction, writer } = client;
  return (
    access !== undefined &&
    database === 0 &&
    !server.isLoading &&
    !server.pause.holdsAll &&
    !server.faults &&
    !server.monitors.isOn &&
    !transaction &&
    !tracking &&
    !client.debugger &&
    replies === 'on' &&
    !(writer.version === 2 && isSubscribed)
  );
}

/** Ends the fast path, like a value that is too large for it. */
const due: StoredValue = {
  bytes: noBytes,
  at: 0,
  length: Number.POSITIVE_INFINITY,
  flags: 0,
  expiresAtMs: 0,
  revision: 0,
};

/** Behind a barrier, only the log may expire an entry. The general path waits for that. */
function untilDue(find: FindView, cache: Pick<RespCache, 'nowMs'>): FindView {
  return (key) => {
    const found = find(key);
    return found && found.expiresAtMs !== 0 && hasExpired(found.expiresAtMs, cache.nowMs()) ? due : found;
  };
}
