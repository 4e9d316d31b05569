import { Progress } from '../../output/progress.ts';
import { formatCount } from './report.ts';

export interface Lag {
  /** All changes older than this have been copied to the target. */
  readonly lagMs: number;
  /** The number of keys being mirrored. */
  readonly keys: number;
  /** The time since the last change that was copied. */
  readonly quietMs: number;
}

const barWidth = 24;
/** The interval between lag reports if the output is not a terminal. */
const lagReportIntervalMs = 2_000;

/** Prints an import's progress and messages. If `isJson` is set, each line is a JSON object. */
export class Display {
  readonly #output: NodeJS.WriteStream;
  readonly #isJson: boolean;
  readonly #progress: Progress;
  readonly #printedMessages = new Set<string>();
  #lastMessage = '';
  #lagReportedAtMs = Number.NEGATIVE_INFINITY;

  constructor(output: NodeJS.WriteStream, isJson: boolean) {
    this.#output = output;
    this.#isJson = isJson;
    this.#progress = new Progress(output);
  }

  /** Shows a progress bar. `fraction` is the completed fraction, from 0 to 1. */
  showProgress(text: string, fraction?: number): void {
    const filled = '#'.repeat(Math.floor(Math.min(1, fraction || 0) * barWidth));
    this.#progress.show(fraction === undefined ? text : `[${filled.padEnd(barWidth, '-')}] ${text}`, fraction);
  }

  /** Prints a message, unless it is the same as the last one. */
  print(message: string): void {
    if (message !== this.#lastMessage) this.#printLine(`dcache-client: ${message}`, { message });
    this.#lastMessage = message;
  }

  printOnce(message: string): void {
    if (!this.#printedMessages.has(message)) this.print(message);
    this.#printedMessages.add(message);
  }

  showLag(lag: Lag): void {
    const seconds = (ms: number): string => `${(ms / 1_000).toFixed(1)} s`;
    const text = `lag ${seconds(lag.lagMs)}, ${formatCount(lag.keys, 'key')}, last change ${seconds(lag.quietMs)} ago`;
    if (this.#output.isTTY && !this.#isJson) this.#progress.show(text);
    else if (performance.now() - this.#lagReportedAtMs >= lagReportIntervalMs) {
      this.#lagReportedAtMs = performance.now();
      this.#printLine(text, lag);
    }
  }

  [Symbol.dispose](): void {
    this.#progress.clear();
  }

  #printLine(text: string, data: object): void {
    this.#progress.clear();
    this.#output.write(`${this.#isJson ? JSON.stringify(data) : text}\n`);
  }
}
