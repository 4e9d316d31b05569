import type { Clock } from '#base';
import type { GrpcServer, StreamCall } from '#grpc';
import { cacheService, cacheServiceV1 } from '#protocol';
import { cacheCalls, originalCacheCalls } from '../grpc/cache.ts';
import { createGrpcServer } from '../grpc/grpc-server.ts';
import { unaryCalls } from '../grpc/unary.ts';
import type { MainLink, RelayTarget } from './main-link.ts';
import type { CallStatus } from './messages.ts';
import type { ThreadContext } from './thread-context.ts';

/** Flow control window: how many request bytes the main thread may buffer before the client is paused. */
const windowBytes = 262_144;

/**
 * Serves gRPC in an I/O thread, using the same server as the main thread. It handles key reads and writes, and relays
 * all other calls to the main thread message by message.
 */
export function createThreadGrpcServer(options: ThreadContext): GrpcServer {
  const { link, cache, state, limits, metrics, clock, logger } = options;
  const connectionIds = new WeakMap<object, number>();
  let lastConnectionId = 0;
  const getOrAssignConnectionId = (connection: object): number => {
    const id = connectionIds.get(connection) ?? ++lastConnectionId;
    connectionIds.set(connection, id);
    return id;
  };
  const server = createGrpcServer(options, {
    logger,
    clock,
    otherwise: (path, call) => new CallToMain(link, path, call, getOrAssignConnectionId(call.connection), clock),
  });
  // Methods that are left out of these services go to `otherwise`, which relays them.
  const { getServers: _, ...localOriginalMethods } = cacheService;
  server.addService(localOriginalMethods, unaryCalls(originalCacheCalls(cache, limits), logger, metrics));
  const { scan, watch, near, getNear, batch, ...localV1Methods } = cacheServiceV1;
  const pages = { page: () => Promise.reject(new Error(`${scan.path} must run on the main thread`)) };
  server.addService(
    localV1Methods,
    unaryCalls(
      cacheCalls(cache, limits, () => state.nowMs, pages),
      logger,
      metrics,
    ),
  );
  return server;
}

/** The I/O thread's end of a call that the main thread runs. */
class CallToMain implements RelayTarget {
  readonly #call: StreamCall;
  readonly #link: MainLink;
  readonly #id: number;
  #unacknowledgedBytes = 0;
  /** The number of responses that are still being written to the client. */
  #pendingWrites = 0;
  /** Undefined until the main thread has finished the call. */
  #status: CallStatus | 'ok' | undefined;

  constructor(link: MainLink, path: string, call: StreamCall, connection: number, clock: Clock) {
    this.#call = call;
    this.#link = link;
    const timeoutMs = call.deadlineMs - clock.monotonicMs();
    this.#id = link.open({ path, headers: call.metadata.headers, peer: call.getPeer(), connection, timeoutMs }, this);
    call.on('data', (message: Buffer) => {
      this.#unacknowledgedBytes += message.length;
      link.sendBytes(this.#id, message);
      if (this.#unacknowledgedBytes > windowBytes) call.pause();
    });
    call.on('end', () => {
      if (!call.cancelled) link.send(['end', this.#id]);
    });
    call.on('cancelled', () => {
      link.send(['close', this.#id]);
      link.forget(this.#id);
    });
  }

  receive(bytes: Uint8Array): void {
    this.#pendingWrites++;
    this.#call.write(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length), () => {
      this.#pendingWrites--;
      this.#link.send(['accepted', this.#id, bytes.length]);
      this.#finishIfDone();
    });
  }

  onAcknowledged(bytes: number): void {
    this.#unacknowledgedBytes -= bytes;
    if (this.#unacknowledgedBytes <= windowBytes) this.#call.resume();
  }

  onFinished(status: CallStatus | undefined): void {
    this.#link.forget(this.#id);
    this.#status = status ?? 'ok';
    this.#finishIfDone();
  }

  // Does nothing, because the main thread ends a call through `onFinished`.
  receiveEnd(): void {}
  receiveClose(): void {}

  /** Ends the call once its status is known and all responses have been written. */
  #finishIfDone(): void {
    if (!this.#status || this.#pendingWrites > 0) return;
    if (this.#status === 'ok') return this.#call.finish();
    const { trailers, ...status } = this.#status;
    this.#call.finish({ ...status, metadata: { getMap: () => trailers } });
  }
}
