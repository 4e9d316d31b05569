import type { FindView } from '#state';
import { hasExpired } from '#store';
import type { RespClient } from '../command/command.ts';
import type { RespCache } from '../node/cache.ts';
import { beginsWithGet, replyBufferBytes } from '../shared/get-fast-path.ts';
import { maxReadAheadBytes } from './unread-replies.ts';

/** What `QuickGets` needs from its connection. The "general path" is the connection's normal command processing. */
export interface QuickConnection {
  readonly client: RespClient;
  /** Whether no command, reply or message is pending. */
  readonly isIdle: boolean;
  /** The size of the last reply sent through the general path. */
  readonly lastReplyBytes: number;
  /** Sends replies immediately. The connection must be idle. */
  send(replies: Uint8Array): void;
  /** Hands received bytes back to the general path, which parses them in a later turn. */
  requeueInput(bytes: Uint8Array): void;
}

/** The fast path for GET on an idle connection. It bypasses the reply queue and allocates no argument objects. */
export class QuickGets {
  readonly #connection: QuickConnection;
  /** Queued chunks that start with a GET. Each waits for a read barrier that began after it arrived. */
  readonly #pendingChunks: Uint8Array[] = [];
  #pendingBytes = 0;

  constructor(connection: QuickConnection) {
    this.#connection = connection;
  }

  /** Whether a GET is waiting for the read barrier. */
  get isAwaitingBarrier(): boolean {
    return this.#pendingBytes > 0;
  }

  /**
   * Runs the GETs at the beginning of `chunk`, or queues the whole chunk behind a read barrier. Returns the number of
   * bytes consumed; the caller must process the rest. If nothing is consumed, any queued chunks return to the general
   * path first, so that commands stay in order.
   */
  run(chunk: Uint8Array): number {
    const at = beginsWithGet(chunk) && this.#isAllowed() ? this.#runGets(chunk) : 0;
    if (at === 0) this.release();
    return at;
  }

  #isAllowed(): boolean {
    const { client, isIdle, lastReplyBytes } = this.#connection;
    // After a large reply, avoid the fast path: a value that overflows its buffer would wait for the barrier twice.
    return isIdle && lastReplyBytes <= replyBufferBytes && isPlain(client) && !client.server.metrics.tracesRequests;
  }

  /** Returns held chunks to the general path. Call before adding anything to the reply queue. */
  release(): void {
    while (this.isAwaitingBarrier) this.#connection.requeueInput(this.#shift());
  }

  #shift(): Uint8Array {
    const chunk = this.#pendingChunks.shift()!;
    this.#pendingBytes -= chunk.length;
    return chunk;
  }

  /** Replies to the leading GETs, or queues the chunk behind a read barrier. Returns the number of bytes consumed. */
  #runGets(chunk: Uint8Array): number {
    const { client } = this.#connection;
    if (!client.server.hasCache) return 0;
    // `views` is a zero-copy lookup function, or a promise of one if the read must wait for a barrier.
    const views = client.server.cache.views();
    if (!(views instanceof Promise)) {
      // No barrier is needed, but these GETs must not overtake queued chunks.
      if (!views || this.isAwaitingBarrier) return 0;
      return this.#replyToGets(chunk, views, performance.now());
    }
    // Leave larger input to the general path, which accounts for its memory and reports barrier failures.
    if (this.#pendingBytes + chunk.length > maxReadAheadBytes) {
      // Avoid an unhandled rejection.
      views.catch(() => {});
      return 0;
    }
    this.#pendingChunks.push(chunk);
    this.#pendingBytes += chunk.length;
    const startedAtMs = performance.now();
    const onBarrierSettled = (find?: FindView): void =>
      client.server.guard.run(
        'client',
        () => this.#replyToPending(chunk, find, startedAtMs),
        () => client.end(),
      );
    // If the barrier fails, the general path waits for a leader or reports the error.
    views.then(onBarrierSettled, () => onBarrierSettled());
    return chunk.length;
  }

  /**
   * Replies to the queued chunks up to `last`, whose barrier also covers the earlier chunks. `find` is undefined if the
   * barrier failed. Does nothing if `last` has already left the queue.
   */
  #replyToPending(last: Uint8Array, find: FindView | undefined, startedAtMs: number): void {
    const { cache } = this.#connection.client.server;
    for (let count = this.#pendingChunks.indexOf(last) + 1; count > 0; count--) {
      const chunk = this.#shift();
      const at = find && this.#isAllowed() ? this.#replyToGets(chunk, deferExpired(find, cache), startedAtMs) : 0;
      if (at === chunk.length) continue;
      // Give back all later chunks too, because the next one may start in the middle of a command.
      this.#connection.requeueInput(chunk.subarray(at));
      return this.release();
    }
  }

  /** Replies to the GETs at the start of `chunk`, and returns the number of bytes consumed. */
  #replyToGets(chunk: Uint8Array, find: FindView, startedAtMs: number): number {
    const { client } = this.#connection;
    const { server, writer } = client;
    const { gets, accounting } = server;
    const at = gets.run(chunk, find, writer.version);
    if (gets.count === 0) return 0;
    client.lastCommand = 'get';
    client.lastActiveAtMs = server.clock.monotonicMs();
    server.commands += gets.count;
    this.#connection.send(gets.take());
    accounting.countGets(client.usage, gets, startedAtMs);
    return at;
  }
}

/** Whether the connection is free of any state that would affect simple commands. */
export function isPlain(client: RespClient): boolean {
  const { access, database, isSubscribed, replyMode, server, tracking, transaction, writer } = client;
  return (
    access !== undefined &&
    database === 0 &&
    server.serving.admit('command', 'failover') === 'run' &&
    !server.pause.pausesAllCommands &&
    !server.faults &&
    !server.monitors.isOn &&
    client.redirect === undefined &&
    !transaction &&
    !tracking &&
    !client.debugger &&
    !client.isNoTouch &&
    replyMode === 'on' &&
    !(writer.version === 2 && isSubscribed)
  );
}

/**
 * Defers expired entries to the general path. After a barrier, a read must wait for the log to expire them. The result
 * `ask` means that the general path must look up the key.
 */
function deferExpired(find: FindView, cache: Pick<RespCache, 'nowMs'>): FindView {
  return (key) => {
    const found = find(key);
    if (found === undefined || found === 'ask') return found;
    return found.expiresAtMs !== 0 && hasExpired(found.expiresAtMs, cache.nowMs()) ? 'ask' : found;
  };
}
