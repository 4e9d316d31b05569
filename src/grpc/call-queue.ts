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
 * Starts the unary calls of one connection in order, as many as the server's `RequestWindow` allows. While the oldest call
 * is likely to miss its deadline, the newest starts first. Otherwise, every call would wait until it is too late.
 */
export class CallQueue {
  readonly #window: RequestWindow;
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #waiting: QueuedCall[] = [];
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
    if (this.#waiting.length === 0 && mayStart) return this.#start(call);
    this.#waiting.push(call);
    this.#startWaiting();
  }

  cancel(call: QueuedCall): void {
    this.#waiting.splice(this.#waiting.indexOf(call), 1);
  }

  finish(call: QueuedCall): void {
    const weight = weightOf(call);
    this.#window.record(call.sinceMs, weight, this.#runningWeight);
    this.#runningWeight -= weight;
    if (this.#waiting.length > 0) this.#startWaiting();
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
    while (this.#waiting.length > 0 && this.#window.allows(this.#runningWeight)) {
      const { deadlineMs, sinceMs } = this.#waiting[0]!;
      // The latency is only an estimate, so a call that has more than half of its time left is never late.
      const isLate = deadlineMs - nowMs < Math.min(this.#window.latencyMs, nowMs - sinceMs);
      const call = (isLate ? this.#waiting.pop() : this.#waiting.shift())!;
      call.sinceMs = nowMs;
      this.#start(call);
    }
    this.#isStarting = false;
  }
}
