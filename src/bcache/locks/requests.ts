import type { Clock } from '#base';
import type { PeerWatch } from './peer-watch.ts';

export interface RequestsOptions {
  readonly node: string;
  readonly clock: Clock;
  readonly watch: PeerWatch;
}

/** A request to a key's coordinator. */
export interface Request<Reply> {
  /** The coordinator's node ID. */
  readonly owner: string;
  /** The request ID, which the reply repeats. */
  readonly id: number;
  /** Sends the request. The coordinator may be this node. */
  readonly send: () => void;
  /** Whether a reply matches this request. By default, any reply with the same ID does. */
  readonly accepts?: (reply: Reply) => boolean;
  /** Called when the request ends, before the next message is handled. */
  readonly onEnd?: (reply: Reply | undefined) => void;
  /** How long to wait for the reply. */
  readonly limitMs: number;
  /**
   * Interval at which the request is resent, in case a message was lost. `limitMs` is counted in steps of this size.
   */
  readonly repeatMs: number;
  /** False if the request must not be resent. Default true. */
  readonly isRepeated?: boolean;
  /** Gives up if the coordinator is completely unresponsive for this long. Default: no limit. */
  readonly silenceMs?: number;
}

interface PendingRequest<Reply> {
  readonly request: Request<Reply>;
  readonly settle: (reply: Reply | undefined) => void;
  readonly cancel: () => void;
}

/** This node's pending requests to coordinators. */
export class Requests<Reply> {
  readonly #options: RequestsOptions;
  readonly #pendingRequests = new Map<number, PendingRequest<Reply>>();
  #peers: readonly string[] = [];

  constructor(options: RequestsOptions) {
    this.#options = options;
  }

  /** Updates the live peers. Requests to departed peers resolve with undefined. */
  setPeers(peers: readonly string[]): void {
    this.#peers = peers;
    for (const [id, { request }] of this.#pendingRequests) if (!this.#isLive(request.owner)) this.settle(id, undefined);
  }

  /** Sends a request and returns the reply, or undefined if the coordinator leaves or times out. */
  request(request: Request<Reply>): Promise<Reply | undefined> {
    const { owner, id, send } = request;
    return new Promise((settle) => {
      if (!this.#isLive(owner)) {
        settle(undefined);
        return;
      }
      // Local requests cannot be lost, so they need no timers.
      const cancel = owner === this.#options.node ? () => {} : this.#startTimers(request);
      this.#pendingRequests.set(id, { request, settle, cancel });
      send();
    });
  }

  /** Delivers a reply. Returns false if no request was waiting for it, as with a duplicate reply. */
  settle(id: number, reply: Reply | undefined): boolean {
    const pendingRequest = this.#pendingRequests.get(id);
    if (pendingRequest === undefined || (reply !== undefined && pendingRequest.request.accepts?.(reply) === false))
      return false;
    this.#pendingRequests.delete(id);
    pendingRequest.cancel();
    pendingRequest.request.onEnd?.(reply);
    pendingRequest.settle(reply);
    return true;
  }

  close(): void {
    for (const id of [...this.#pendingRequests.keys()]) this.settle(id, undefined);
  }

  #isLive(owner: string): boolean {
    return owner === this.#options.node || this.#peers.includes(owner);
  }

  /** Starts a request's timers, and returns a function that cancels them. */
  #startTimers({ owner, id, send, limitMs, repeatMs, isRepeated = true, silenceMs }: Request<Reply>): () => void {
    const { clock, watch } = this.#options;
    const giveUp = (): unknown => this.settle(id, undefined);
    // Split the timeout across several timers, so that one process pause cannot use all of it.
    const scheduleStep = (leftMs: number): (() => void) =>
      clock.after(Math.min(repeatMs, leftMs), () => {
        if (leftMs <= repeatMs) return giveUp();
        cancelStep = scheduleStep(leftMs - repeatMs);
        if (isRepeated) send();
      });
    let cancelStep = scheduleStep(limitMs);
    const cancelWatch = silenceMs === undefined ? () => {} : watch.watch(owner, silenceMs, giveUp);
    return () => {
      cancelStep();
      cancelWatch();
    };
  }
}
