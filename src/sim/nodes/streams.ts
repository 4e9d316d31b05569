import { EventEmitter } from 'node:events';
import type { toFailure } from '#client/simulation';
import type { GrpcMethod } from '#protocol';
import type { NetworkQuality } from '../network.ts';
import type { VirtualProcess } from '../platform/process.ts';
import type { NodeCalls, SimulatedNode } from '../platform/simulated-node.ts';
import type { Scheduler } from '../scheduler.ts';

export interface CallTarget {
  /** Its Raft id. */
  readonly id: number;
  readonly node: SimulatedNode | undefined;
  readonly process: VirtualProcess | undefined;
}

export interface StreamWorld {
  readonly scheduler: Scheduler;
  quality(): NetworkQuality;
  note(text: string): void;
}

export type ServiceError = Parameters<typeof toFailure>[0];

/** Callbacks of a stream in the client's process. */
interface Hearer<Response> {
  hear(response: Response): void;
  /** Without an error if the node has ended the stream. */
  end(error: ServiceError | undefined): void;
}

/** Time until the keepalive of both sides closes a connection without messages. */
const keepaliveMs = 20_000;
/** Probability that a node ends without closing its connections, as after a power failure. */
const wordless = 0.3;

/**
 * The gRPC streams between a client and the nodes. Messages are encoded and stay in order, and the handlers are those
 * of the node.
 */
export class Streams {
  readonly #world: StreamWorld;
  readonly #process: VirtualProcess;
  readonly #isOffline: () => boolean;
  readonly #open = new Set<Stream>();

  constructor(world: StreamWorld, process: VirtualProcess, isOffline: () => boolean) {
    this.#world = world;
    this.#process = process;
    this.#isOffline = isOffline;
    process.onEnd(() => {
      for (const stream of [...this.#open]) stream.end(cancelled);
    });
  }

  /** Opens a stream. Returns a function that sends messages. */
  open<Request, Response>(
    { process, node, id }: CallTarget,
    name: 'watch' | 'near',
    method: GrpcMethod<Request, Response>,
    request: Request | undefined,
    signal: AbortSignal,
    client: Hearer<Response>,
  ): (request: Request) => void {
    const { scheduler, note } = this.#world;
    const abort = (): void => stream.end(cancelled);
    const stream = new Stream(this.#world, process, this.#process, (error) => {
      this.#open.delete(stream);
      // Node keeps a composite signal and its listeners in memory while it has any listener.
      signal.removeEventListener('abort', abort);
      if (!this.#process.isEnded) client.end(error);
    });
    this.#open.add(stream);
    signal.addEventListener('abort', abort, { once: true });
    if (signal.aborted) stream.end(cancelled);
    if (process === undefined || node === undefined || this.#isOffline()) {
      stream.toClient(() => stream.end({ ...unavailable('No connection established'), isUnprocessed: true }));
      return () => {};
    }
    note(`a client opens ${name} at ${id}`);
    process.onEnd(() => {
      if (scheduler.chance(wordless)) this.#silence(stream);
      else stream.toClient(() => stream.end(unavailable('Connection dropped')));
    });
    const call = Object.assign(stream.server, {
      request: request && method.requestDeserialize(method.requestSerialize(request)),
      cancelled: false,
      writableLength: 0,
      write: (response: Response, done?: () => void) => {
        const bytes = method.responseSerialize(response);
        call.writableLength++;
        stream.toClient(() => {
          stream.toServer(() => {
            call.writableLength--;
            done?.();
          });
          if (!stream.isOver) client.hear(method.responseDeserialize(bytes));
        });
        return true;
      },
      end: () => stream.toClient(() => stream.end(undefined)),
    });
    call.on('error', (error) => stream.toClient(() => stream.end(error as ServiceError)));
    stream.toServer(() =>
      node.calls[name](call as unknown as Parameters<NodeCalls['near']>[0] & Parameters<NodeCalls['watch']>[0]),
    );
    return (message) => {
      const bytes = method.requestSerialize(message);
      stream.toServer(() => !call.cancelled && call.emit('data', method.requestDeserialize(bytes)));
    };
  }

  /** One of the streams transfers no more messages in either direction. Returns false if there is none. */
  silence(): boolean {
    const stream = this.#pick();
    if (stream) this.#silence(stream);
    return stream !== undefined;
  }

  /** Delays the messages of a stream to the client, and then loses them. */
  lag(): boolean {
    const { scheduler } = this.#world;
    const stream = this.#pick();
    if (stream) {
      stream.lagMs = scheduler.between(200, 900);
      scheduler.after(scheduler.between(stream.lagMs, stream.lagMs + 1_000), () => this.#silence(stream));
    }
    return stream !== undefined;
  }

  /** Closes the connection of a stream. Both sides are informed. */
  drop(): boolean {
    const stream = this.#pick();
    stream?.end(unavailable('Connection dropped'));
    return stream !== undefined;
  }

  dropAll(): void {
    for (const stream of [...this.#open]) stream.end(unavailable('Connection dropped'));
  }

  /** The node considers a stream as ended, but the client is not informed. */
  cut(): boolean {
    const stream = this.#pick();
    if (stream) {
      this.#silence(stream);
      stream.cancel();
    }
    return stream !== undefined;
  }

  #pick(): Stream | undefined {
    const open = [...this.#open].filter(({ isSilent }) => !isSilent);
    return open.length > 0 ? this.#world.scheduler.pick(open) : undefined;
  }

  #silence(stream: Stream): void {
    stream.isSilent = true;
    const end = (): void => stream.end(unavailable('Connection dropped'));
    this.#world.scheduler.after(keepaliveMs, () => this.#process.post(end));
  }
}

/** A stream. It ends with either process. */
class Stream {
  /** The call object for the handler of the node. */
  readonly server = Object.assign(new EventEmitter(), { cancelled: false });
  readonly toServer: (run: () => void) => void;
  readonly toClient: (run: () => void) => void;
  isSilent = false;
  isOver = false;
  /** Additional delay of messages to the client. */
  lagMs = 0;
  readonly #world: StreamWorld;
  readonly #node: VirtualProcess | undefined;
  readonly #onEnd: (error: ServiceError | undefined) => void;

  constructor(
    world: StreamWorld,
    node: VirtualProcess | undefined,
    client: VirtualProcess,
    onEnd: (error: ServiceError | undefined) => void,
  ) {
    this.#world = world;
    this.#node = node;
    this.#onEnd = onEnd;
    this.toServer = this.#line(node, () => 0);
    this.toClient = this.#line(client, () => this.lagMs);
  }

  /** Ends the stream for the client. The node is informed later, or after the keepalive if no messages can arrive. */
  end(error: ServiceError | undefined): void {
    if (this.isOver) return;
    this.isOver = true;
    const { scheduler } = this.#world;
    scheduler.after(this.isSilent ? scheduler.between(0, keepaliveMs) : delayMs(this.#world), () => this.cancel());
    this.#onEnd(error);
  }

  /** Ends the stream for the node, if it has not ended yet. */
  cancel(): void {
    this.#node?.post(() => {
      if (this.server.cancelled) return;
      this.server.cancelled = true;
      this.server.emit('cancelled');
    });
  }

  /** One direction of the stream. Keeps the order, and loses all messages once the stream is silent. */
  #line(to: VirtualProcess | undefined, lagMs: () => number): (run: () => void) => void {
    const { scheduler } = this.#world;
    let lastMs = 0;
    return (run) => {
      lastMs = Math.max(scheduler.nowMs + delayMs(this.#world) + lagMs(), lastMs);
      scheduler.after(lastMs - scheduler.nowMs, () => this.isSilent || to?.post(run));
    };
  }
}

/** The current delay of a message. */
export function delayMs({ scheduler, quality }: StreamWorld): number {
  const { minDelayMs, maxDelayMs, stragglers } = quality();
  return scheduler.between(minDelayMs, maxDelayMs) * (scheduler.chance(stragglers) ? 10 : 1);
}

/** The errors of the client's transport. */
const cancelled = { code: 1, details: 'Cancelled on client' } as ServiceError;

function unavailable(details: string): ServiceError {
  return { code: 14, details } as ServiceError;
}
