import type { Clock } from '#base';
import type { Message, NodeId } from '../core/message.ts';
import type { RawNode } from '../core/raw-node.ts';
import type { LogPosition } from '../core/source.ts';

/** The entries for a learner: `none` if there are none yet, or undefined if this node cannot supply them. */
export type FeedMessage = Message | 'none' | undefined;

interface Request {
  readonly to: NodeId;
  readonly position: LogPosition;
  readonly resolve: (message: FeedMessage) => void;
  readonly deadlineMs: number;
}

/** How long a learner's request waits for a new entry before it returns `none`, in milliseconds. */
const longPollMs = 2_000;

/** Serves this log's committed entries to learners by long polling. See `core/source.ts`. */
export class LearnerFeed {
  readonly #clock: Clock;
  readonly #maxBytes: number;
  readonly #core: () => Pick<RawNode, 'entriesAfter'>;
  /** The last request of each learner. */
  readonly #pendingRequests = new Map<NodeId, Request>();

  constructor(
    { clock, maxMessageBytes }: { readonly clock: Clock; readonly maxMessageBytes: number },
    core: () => Pick<RawNode, 'entriesAfter'>,
  ) {
    this.#clock = clock;
    this.#maxBytes = maxMessageBytes;
    this.#core = core;
  }

  /**
   * Resolves with the committed entries after `position`, the end of learner `to`'s log. If there are none, waits up to
   * `longPollMs` for new entries. Any earlier request from the same learner resolves with `none`.
   */
  waitForEntries(to: NodeId, position: LogPosition): Promise<FeedMessage> {
    const message = this.#core().entriesAfter(to, position, this.#maxBytes);
    if (message !== 'none') return Promise.resolve(message);
    this.#pendingRequests.get(to)?.resolve('none');
    return new Promise((resolve) => {
      this.#pendingRequests.set(to, { to, position, resolve, deadlineMs: this.#clock.monotonicMs() + longPollMs });
    });
  }

  /** Responds to the waiting requests that now have entries. Call after applying entries. */
  onApplied(): void {
    for (const { to, position, resolve } of this.#pendingRequests.values()) {
      const message = this.#core().entriesAfter(to, position, this.#maxBytes);
      if (message === 'none') continue;
      this.#pendingRequests.delete(to);
      resolve(message);
    }
  }

  /** Resolves expired requests with `none`. */
  tick(): void {
    if (this.#pendingRequests.size === 0) return;
    const nowMs = this.#clock.monotonicMs();
    for (const { to, resolve, deadlineMs } of this.#pendingRequests.values()) {
      if (nowMs < deadlineMs) continue;
      this.#pendingRequests.delete(to);
      resolve('none');
    }
  }

  /** Responds to all requests when the node is stopping. */
  stop(): void {
    for (const { resolve } of this.#pendingRequests.values()) resolve(undefined);
    this.#pendingRequests.clear();
  }
}
