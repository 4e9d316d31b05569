import { EventEmitter } from 'node:events';
import type { Socket } from 'node:net';
import type { Clock, Logger } from '#base';
import { RepeatFilter } from '#base';

/** The kinds of external input. The kind is logged as the `source` of a failure. */
export type InputSource = 'client' | 'peer frame' | 'peer message' | 'gossip event' | 'watch' | 'timer';

/**
 * Prevents exceptions in handlers of external input from crashing the process. The request fails, and at worst its
 * connection closes. Each cause is logged at most once a minute.
 *
 * The node stops itself only for the reasons in `docs/troubleshooting.md`, which bypass this guard.
 */
export class InputGuard {
  readonly #logger: Logger;
  readonly #repeats: RepeatFilter;
  /**
   * The guarded replacement for `socket.emit`. All sockets share it, because V8 could not inline one closure per
   * socket.
   */
  readonly #emit: Socket['emit'];

  constructor(logger: Logger, clock: Clock) {
    this.#logger = logger;
    this.#repeats = new RepeatFilter(clock);
    const guard = this;
    this.#emit = function emit(this: Socket, event: string | symbol, ...args: unknown[]): boolean {
      try {
        return EventEmitter.prototype.emit.call(this, event, ...args);
      } catch (thrown) {
        guard.report('client', thrown instanceof Error ? thrown : new Error(String(thrown)));
        this.destroy();
        return true;
      }
    };
  }

  /** Runs a handler. If it throws, logs the cause and calls `onFailure`, for example to close a connection. */
  run(source: InputSource, handler: () => void, onFailure: (error: Error) => void = () => {}): void {
    try {
      handler();
    } catch (thrown) {
      const error = thrown instanceof Error ? thrown : new Error(String(thrown));
      this.report(source, error);
      onFailure(error);
    }
  }

  /** Logs an error, unless the same error was logged recently. */
  report(source: InputSource, error: Error): void {
    if (this.#repeats.tryRecord(`${source} ${error.message}`))
      this.#logger.error({ source, err: error }, `failed to handle external input: ${error.message}`);
  }

  /** Closes a connection if one of its listeners throws. */
  guardSocket(socket: Socket): Socket {
    socket.emit = this.#emit;
    return socket;
  }

  /** Returns a clock with guarded timers. A periodic timer continues after an exception. */
  guardClock(clock: Clock): Clock {
    const { beat } = clock;
    const withGuard = (run: () => void) => () => this.run('timer', run);
    return {
      monotonicMs: () => clock.monotonicMs(),
      wallMs: () => clock.wallMs(),
      after: (delayMs, run) => clock.after(delayMs, withGuard(run)),
      every: (intervalMs, run) => clock.every(intervalMs, withGuard(run)),
      beat: beat && {
        intervalMs: beat.intervalMs,
        align: (delayMs) => beat.align(delayMs),
        near: (delayMs, run) => beat.near(delayMs, withGuard(run)),
      },
    };
  }
}
