import type { Clock } from '@dcache/base';
import type { LogTarget } from './log-target.js';

export interface LogOutputOptions {
  readonly target: LogTarget;
  readonly clock: Clock;
  /** Blocks this thread for the given number of milliseconds. Default `Atomics.wait`. */
  readonly sleep?: (ms: number) => void;
  /** Maximum total size of the queued lines, in bytes. Default 1 MiB. */
  readonly maxBytes?: number;
  /** Formats a line of JSON. By default the line is written unchanged. */
  readonly format?: ((line: string) => string) | undefined;
}

/** Maximum size of one write. */
const maxWriteBytes = 65_536;
/** Delay before a full target is tried again, in milliseconds. It doubles up to `maxRetryMs`. */
const firstRetryMs = 1;
const maxRetryMs = 50;
/** Timeout for flushing the remaining lines before the process exits, in milliseconds. */
const flushTimeoutMs = 1_000;
/** How long another thread may take to finish a write that it has begun, in milliseconds. */
const threadWriteMs = 100;
/** When the buffer is full, only lines of this level are accepted (pino's `fatal`). */
const fatalLevel = 60;
/** Pino's `warn` level. */
const warnLevel = 40;

/**
 * A buffered `pino` destination. A slow reader neither blocks the node nor fills its memory: when `maxBytes` are
 * waiting, new lines are dropped and counted. The count is logged as soon as there is room. The oldest lines are kept,
 * because they show how a problem began. Lines are written in batches, once per event loop turn.
 */
export class LogOutput {
  /** The level of the next line, which pino sets. */
  lastLevel = 0;
  readonly #options: { readonly [Name in keyof LogOutputOptions]-?: NonNullable<LogOutputOptions[Name]> };
  /** The queued lines, oldest first. The first line may be partly written. */
  #queuedLines: Buffer[] = [];
  #queuedBytes = 0;
  #droppedCount = 0;
  /** Dropped lines that have not been reported yet. */
  #unreportedDrops = 0;
  /** Whether a write is scheduled or pending. */
  #isBusy = false;
  /** Bytes that another thread is writing. */
  #bytesInThread = 0;
  #retryMs = firstRetryMs;
  /** Whether `flushSync` has timed out, in which case later calls do not wait for the target. */
  #hasGivenUp = false;

  constructor({ target, clock, sleep = sleepSync, maxBytes = 1_048_576, format = identity }: LogOutputOptions) {
    this.#options = { target, clock, sleep, maxBytes, format };
    // Makes pino set `lastLevel`.
    Object.defineProperty(this, Symbol.for('pino.metadata'), { value: true });
  }

  /** The number of lines dropped since startup. */
  get dropped(): number {
    return this.#droppedCount;
  }

  /** Queues one line, including its newline. */
  write(line: string): void {
    const bytes = Buffer.from(this.#options.format(line));
    if (this.#queuedBytes + bytes.length > this.#options.maxBytes && this.lastLevel < fatalLevel) {
      this.#droppedCount++;
      this.#unreportedDrops++;
      return;
    }
    // Report any dropped lines first, so that the notice appears where the gap is.
    this.#reportDropped();
    this.#add(bytes);
    if (this.#isBusy) return;
    this.#isBusy = true;
    setImmediate(() => this.#writeNext());
  }

  /**
   * Writes the queued lines before the process exits. Gives up after a second, assuming that nothing is reading them.
   */
  flushSync(): void {
    const untilMs = this.#options.clock.monotonicMs() + (this.#hasGivenUp ? 0 : flushTimeoutMs);
    if (this.#bytesInThread > 0) {
      // The other thread's callback cannot run before the exit, so wait briefly and assume that its write succeeded.
      this.#options.sleep(threadWriteMs);
      this.#consume(this.#bytesInThread);
      this.#bytesInThread = 0;
    }
    this.#reportDropped();
    while (this.#queuedLines.length > 0) {
      const bytesWritten = this.#options.target.writeSync(this.#nextChunk());
      if (bytesWritten > 0) this.#consume(bytesWritten);
      else if (this.#options.clock.monotonicMs() < untilMs) this.#options.sleep(maxRetryMs / 5);
      else {
        this.#hasGivenUp = true;
        return;
      }
    }
  }

  /** Writes one chunk. The next follows in a later event loop turn, so that other tasks can run. */
  #writeNext(): void {
    this.#isBusy = false;
    if (this.#queuedLines.length === 0) return;
    this.#isBusy = true;
    const next = this.#nextChunk();
    if (!this.#options.target.writeInThread) return this.#onWritten(this.#options.target.writeSync(next));
    this.#bytesInThread = next.length;
    this.#options.target.writeInThread(next, (bytesWritten) => {
      // `flushSync` has already counted these bytes as written.
      if (this.#bytesInThread === 0) return;
      this.#bytesInThread = 0;
      this.#onWritten(bytesWritten);
    });
  }

  #onWritten(bytesWritten: number): void {
    this.#consume(bytesWritten);
    if (this.#queuedBytes <= this.#options.maxBytes / 2) this.#reportDropped();
    if (bytesWritten > 0) setImmediate(() => this.#writeNext());
    else this.#options.clock.after(this.#retryMs, () => this.#writeNext());
    this.#retryMs = bytesWritten > 0 ? firstRetryMs : Math.min(maxRetryMs, this.#retryMs * 2);
  }

  #nextChunk(): Buffer {
    let bytes = 0;
    let count = 0;
    for (const line of this.#queuedLines) {
      if (count > 0 && bytes + line.length > maxWriteBytes) break;
      bytes += line.length;
      count++;
    }
    return count === 1 ? this.#queuedLines[0]! : Buffer.concat(this.#queuedLines.slice(0, count), bytes);
  }

  #consume(bytes: number): void {
    this.#queuedBytes -= bytes;
    let count = 0;
    while (count < this.#queuedLines.length && this.#queuedLines[count]!.length <= bytes)
      bytes -= this.#queuedLines[count++]!.length;
    if (count > 0) this.#queuedLines.splice(0, count);
    if (bytes > 0) this.#queuedLines[0] = this.#queuedLines[0]!.subarray(bytes);
  }

  /** Adds a line with the number of lines that were dropped. */
  #reportDropped(): void {
    if (this.#unreportedDrops === 0) return;
    const time = new Date(this.#options.clock.wallMs()).toISOString();
    const msg = 'dropped log lines because the output was too slow';
    const line = { level: warnLevel, time, dropped: this.#unreportedDrops, msg };
    this.#unreportedDrops = 0;
    this.#add(Buffer.from(this.#options.format(`${JSON.stringify(line)}\n`)));
  }

  #add(bytes: Buffer): void {
    this.#queuedLines.push(bytes);
    this.#queuedBytes += bytes.length;
  }
}

const identity = (line: string): string => line;

function sleepSync(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}
