import type { Socket } from 'node:net';
import type { Clock } from '#base';

/** A turn of the event loop that takes this long limits the rate of new connections too much. */
const slowTurnMs = 5;
/** Slow turns earn the same time in short turns, up to this limit. */
const maxCreditMs = 50;
/** Input causes work in the next few turns. If more turns are slow, they have another cause, and waiting cannot help. */
const maxSlowTurns = 3;

/** The native part of a TCP or TLS socket. `reading` says whether its stream wants input. */
interface Handle {
  readonly reading?: boolean;
  readStop?(): void;
  readStart?(): void;
}

const handleOf = (socket: Socket): Handle | null | undefined => (socket as { _handle?: Handle | null })._handle;

/**
 * Lets a busy node accept connections (docs/design/protocols.md#accepting-connections-under-load). Node.js accepts one
 * connection in each turn of its event loop, so long turns fill the listen queue. If connections keep arriving after a
 * slow turn, a burst begins: each client is read only once more, so that the following turns are short.
 *
 * It stops the socket's handle instead of pausing the stream, which belongs to the protocol. The input stays in the
 * kernel, and needs no client memory.
 */
export class AcceptBursts {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #mustRead: () => boolean;
  /** The sockets that have had their turn. Undefined unless a burst is in progress. */
  #stopped: Set<Socket> | undefined;
  #hasAccepted = false;
  /** When the previous turn ended. Undefined unless that turn accepted a connection. */
  #turnEndMs: number | undefined;
  /** The time in short turns that is left in this burst. */
  #creditMs = 0;
  /** The number of slow turns since this burst began. */
  #slowTurns = 0;

  /** While `mustRead` returns true, all connections are read as usual. */
  constructor(clock: Pick<Clock, 'monotonicMs'>, mustRead: () => boolean = () => false) {
    this.#clock = clock;
    this.#mustRead = mustRead;
  }

  /** Call for each connection that a port accepts. */
  readonly noteAccepted = (): void => {
    if (!this.#hasAccepted && this.#turnEndMs === undefined) setImmediate(this.#endTurn);
    this.#hasAccepted = true;
  };

  /** Returns a replacement for `emit` that makes a client's socket take part. Sockets should share the result. */
  wrapEmit(emit: Socket['emit']): Socket['emit'] {
    const bursts = this;
    return function wrapped(this: Socket, event: string | symbol, ...args: unknown[]): boolean {
      if (bursts.#stopped && event === 'data') {
        bursts.#stopped.add(this);
        handleOf(this)?.readStop?.();
      }
      return emit.call(this, event, ...args);
    };
  }

  readonly #endTurn = (): void => {
    const nowMs = this.#clock.monotonicMs();
    const turnMs = nowMs - (this.#turnEndMs ?? nowMs);
    const hasAccepted = this.#hasAccepted;
    this.#hasAccepted = false;
    this.#turnEndMs = hasAccepted ? nowMs : undefined;
    if (hasAccepted) setImmediate(this.#endTurn);
    const isSlow = turnMs >= slowTurnMs;
    if (isSlow && this.#stopped) this.#slowTurns++;
    this.#creditMs = isSlow ? Math.min(this.#creditMs + turnMs, maxCreditMs) : this.#creditMs - turnMs;
    if (!hasAccepted || this.#creditMs <= 0 || this.#slowTurns > maxSlowTurns || this.#mustRead()) this.#endBurst();
    else this.#stopped ??= new Set();
  };

  #endBurst(): void {
    for (const socket of this.#stopped ?? []) {
      const handle = handleOf(socket);
      // A stream that has applied backpressure meanwhile restarts its handle itself.
      if (handle?.reading) handle.readStart?.();
    }
    this.#stopped = undefined;
    this.#creditMs = 0;
    this.#slowTurns = 0;
  }
}
