import type { Clock, RequestWindow } from '#base';
import type { HasDeadline } from './deadlines.ts';

/** A request counts once more for each multiple of this size, because it is a batch or has a large value. */
const bytesPerRequest = 2_048;

/** A unary call whose request is complete. */
export interface QueuedCall extends HasDeadline {
  readonly requestBytes: number;
  /** When the call was added, and later when it started. Only the queue uses it. */
  sinceMs: number;
  /** Runs the handler. */
  start(): void;
}

const weightOf = ({ requestBytes }: QueuedCall): number => 1 + Math.floor(requestBytes / bytesPerRequest);

/**
 * Starts the unary calls of one connection in order, as many as the server's `RequestWindow` allows. A waiting call whose
 * deadline is too near is left to expire, because running it would delay the calls behind it until they are late too.
 */
export class CallQueue {
  readonly #window: RequestWindow;
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #waiting = new Set<QueuedCall>();
  #runningWeight = 0;
  #isStarting = false;

  constructor(window: RequestWindow, clock: Pick<Clock, 'monotonicMs'>) {
    this.#window = window;
    this.#clock = clock;
  }

  /** Starts the call now or later. Afterwards, call `finish` if it has started, and otherwise `cancel`. */
  add(call: QueuedCall): void {
    call.sinceMs = this.#clock.monotonicMs();
    // Only a slow node begins to queue. Otherwise, writes that wait for a leader would delay reads and health checks.
    const mayStart = !this.#window.isSlow || this.#window.allows(this.#runningWeight);
    if (this.#waiting.size === 0 && mayStart) return this.#start(call);
    this.#waiting.add(call);
    this.#startWaiting();
  }

  cancel(call: QueuedCall): void {
    this.#waiting.delete(call);
  }

  finish(call: QueuedCall): void {
    const weight = weightOf(call);
    this.#window.record(call.sinceMs, weight, this.#runningWeight);
    this.#runningWeight -= weight;
    if (this.#waiting.size > 0) this.#startWaiting();
  }

  #start(call: QueuedCall): void {
    this.#runningWeight += weightOf(call);
    call.start();
  }

  #startWaiting(): void {
    // A call can finish while it starts.
    if (this.#isStarting || !this.#window.allows(this.#runningWeight)) return;
    this.#isStarting = true;
    const nowMs = this.#clock.monotonicMs();
    for (const call of this.#waiting) {
      if (!this.#window.allows(this.#runningWeight)) break;
      this.#waiting.delete(call);
      // The latency is only an estimate, so a call that has more than half of its time left always runs.
      if (call.deadlineMs - nowMs < Math.min(2 * this.#window.latencyMs, nowMs - call.sinceMs)) continue;
      call.sinceMs = nowMs;
      this.#start(call);
    }
    this.#isStarting = false;
  }
}
