import type { Clock } from '#base';
import type { LogTarget } from './log-target.ts';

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
/** Delay before `flushSync` tries a full target again, in milliseconds. */
const flushRetryMs = 10;
/** How long another thread may take to finish a write that it has begun, in milliseconds. */
const threadWriteMs = 100;
/** When the buffer is full, only lines of this level are accepted (pino's `fatal`). */
const fatalLevel = 60;
/** Pino's `warn` level. */
const warnLevel = 40;

/**
 * A buffered `pino` destination. A slow reader neither blocks the node nor fills its memory: once `maxBytes` are
 * queued, new lines are dropped and counted. The count is logged as soon as there is room. The oldest lines are kept,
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
  /** Size of the write that `writeInThread` has in progress, or 0 if there is none. */
  #bytesInThread = 0;
  #retryMs = firstRetryMs;
  /** Whether `flushSync` has timed out, in which case later calls do not wait for the target. */
  #hasFlushTimedOut = false;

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
    this.#enqueue(bytes);
    if (this.#isBusy) return;
    this.#isBusy = true;
    setImmediate(() => this.#writeNext());
  }

  /**
   * Writes the queued lines before the process exits. Gives up after a second, assuming that nothing is reading them.
   */
  flushSync(): void {
    const untilMs = this.#options.clock.monotonicMs() + (this.#hasFlushTimedOut ? 0 : flushTimeoutMs);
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
      else if (this.#options.clock.monotonicMs() < untilMs) this.#options.sleep(flushRetryMs);
      else {
        this.#hasFlushTimedOut = true;
        return;
      }
    }
  }

  /** Writes one chunk. The next follows in a later event loop turn, so that other tasks can run. */
  #writeNext(): void {
    this.#isBusy = this.#queuedLines.length > 0;
    if (!this.#isBusy) return;
    const { target } = this.#options;
    const chunk = this.#nextChunk();
    if (!target.writeInThread) return this.#onWritten(target.writeSync(chunk));
    this.#bytesInThread = chunk.length;
    target.writeInThread(chunk, (bytesWritten) => {
      // `flushSync` has already counted these bytes as written.
      if (this.#bytesInThread === 0) return;
      this.#bytesInThread = 0;
      this.#onWritten(bytesWritten);
    });
  }

  /** Dequeues the written bytes and schedules the next write, with a backoff if the target was full. */
  #onWritten(bytesWritten: number): void {
    this.#consume(bytesWritten);
    if (this.#queuedBytes <= this.#options.maxBytes / 2) this.#reportDropped();
    if (bytesWritten > 0) setImmediate(() => this.#writeNext());
    else this.#options.clock.after(this.#retryMs, () => this.#writeNext());
    this.#retryMs = bytesWritten > 0 ? firstRetryMs : Math.min(maxRetryMs, this.#retryMs * 2);
  }

  /** Returns the oldest lines that fit in one write, and at least one line. They remain queued. */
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

  /** Removes written bytes from the front of the queue. They may end in the middle of a line. */
  #consume(bytesWritten: number): void {
    const lines = this.#queuedLines;
    this.#queuedBytes -= bytesWritten;
    let remainingBytes = bytesWritten;
    let lineCount = 0;
    while (lineCount < lines.length && lines[lineCount]!.length <= remainingBytes) {
      remainingBytes -= lines[lineCount]!.length;
      lineCount++;
    }
    if (lineCount > 0) lines.splice(0, lineCount);
    if (remainingBytes > 0) lines[0] = lines[0]!.subarray(remainingBytes);
  }

  /** Adds a line with the number of lines that were dropped. */
  #reportDropped(): void {
    if (this.#unreportedDrops === 0) return;
    const time = new Date(this.#options.clock.wallMs()).toISOString();
    const msg = 'dropped log lines because the output was too slow';
    const line = { level: warnLevel, time, dropped: this.#unreportedDrops, msg };
    this.#unreportedDrops = 0;
    this.#enqueue(Buffer.from(this.#options.format(`${JSON.stringify(line)}\n`)));
  }

  #enqueue(bytes: Buffer): void {
    this.#queuedLines.push(bytes);
    this.#queuedBytes += bytes.length;
  }
}

const identity = (line: string): string => line;

function sleepSync(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}
