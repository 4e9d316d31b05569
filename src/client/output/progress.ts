/** Minimum interval between redraws. */
const redrawIntervalMs = 100;

/** Shows the progress in one line on a terminal. Does nothing if the output is not a terminal. */
export class Progress {
  readonly #output: Pick<NodeJS.WriteStream, 'isTTY' | 'write'>;
  #drawnAtMs = Number.NEGATIVE_INFINITY;
  #isShown = false;

  constructor(output: Pick<NodeJS.WriteStream, 'isTTY' | 'write'>) {
    this.#output = output;
  }

  /** Redraws the line. `fraction` is the completed fraction, from 0 to 1. */
  show(text: string, fraction?: number): void {
    if (!this.#output.isTTY || performance.now() - this.#drawnAtMs < redrawIntervalMs) return;
    this.#drawnAtMs = performance.now();
    this.#isShown = true;
    const percent = fraction === undefined ? '' : ` (${Math.min(100, Math.floor(fraction * 100))} %)`;
    this.#output.write(`\r\x1b[K${text}${percent}`);
  }

  /** Removes the line. */
  clear(): void {
    if (this.#isShown) this.#output.write('\r\x1b[K');
    this.#isShown = false;
  }
}
