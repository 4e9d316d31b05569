import { setMaxListeners } from 'node:events';
import { realTimers } from '#base';
import type { CallOptions, TracedOptions } from '../connection/call-limit.ts';
import { type CallSpan, startSpan } from '../connection/call-span.ts';
import { cancellationError } from '../connection/link.ts';

/** Tracks the application's running calls. Creates a span for each call, and lets `close` wait for them. */
export class RunningCalls {
  readonly #streams = new Set<AbortController>();
  /** The number of running calls, excluding streams. */
  #count = 0;
  /** Resolves `drain`. Undefined until the client begins to close. */
  #onIdle: (() => void) | undefined;

  get #isClosing(): boolean {
    return this.#onIdle !== undefined;
  }

  /** Starts `call` synchronously, so that calls are queued in the order they are made. Throws after `drain`. */
  run<Result>(
    operation: string,
    options: CallOptions,
    call: (options: TracedOptions) => Promise<Result>,
    batchSize?: number,
  ): Promise<Result> {
    if (this.#isClosing) throw cancellationError(undefined);
    const span = startSpan(operation, batchSize);
    const result = span ? traced(span, () => call({ ...options, span })) : call(options);
    this.#count++;
    // An async function with `finally` would add overhead to every call.
    result.then(this.#onCallEnded, this.#onCallEnded);
    return result;
  }

  /**
   * Runs a stream, which fails with `closed` as soon as the client begins to close. No span is created if `operation`
   * is undefined.
   */
  async *stream<Item>(
    operation: string | undefined,
    options: CallOptions,
    open: (options: TracedOptions) => AsyncIterable<Item>,
  ): AsyncGenerator<Item, void, undefined> {
    if (this.#isClosing) throw cancellationError(undefined);
    const { signal } = options;
    const span = operation === undefined ? undefined : startSpan(operation);
    const controller = new AbortController();
    const abort = (): void => controller.abort(signal?.reason);
    if (signal) setMaxListeners(0, signal);
    if (signal?.aborted) abort();
    signal?.addEventListener('abort', abort);
    try {
      // Register the stream only while it is waiting for an item, because the application may abandon it without
      // closing it.
      this.#streams.add(controller);
      for await (const item of open({ ...options, signal: controller.signal, span })) {
        this.#streams.delete(controller);
        yield item;
        if (this.#isClosing) throw cancellationError(undefined);
        this.#streams.add(controller);
      }
    } catch (cause) {
      const error = this.#isClosing ? cancellationError(signal) : cause;
      span?.fail(error);
      throw error;
    } finally {
      this.#streams.delete(controller);
      signal?.removeEventListener('abort', abort);
      span?.end();
    }
  }

  /**
   * Rejects new calls and ends all streams. Resolves with true when the other calls have ended, or with false after
   * `ms`.
   */
  drain(ms: number): Promise<boolean> {
    return new Promise((resolve) => {
      const timer = realTimers.setTimeout(resolve, ms, false);
      this.#onIdle = () => {
        realTimers.clearTimeout(timer);
        resolve(true);
      };
      for (const stream of this.#streams) stream.abort();
      if (this.#count === 0) this.#onIdle();
    });
  }

  readonly #onCallEnded = (): void => {
    if (--this.#count === 0) this.#onIdle?.();
  };
}

async function traced<Result>(span: CallSpan, call: () => Promise<Result>): Promise<Result> {
  try {
    return await call();
  } catch (error) {
    span.fail(error);
    throw error;
  } finally {
    span.end();
  }
}
