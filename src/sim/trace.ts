/** All events of a run as text lines. Always computes a digest, and keeps the text on request. */
export class TraceLog {
  readonly #lines: string[] | undefined;
  readonly #maxLines: number;
  #first = 0xdeadbeef;
  #second = 0x41c6ce57;
  #count = 0;

  /** Keeps the last `maxLines` lines. */
  constructor(maxLines = 0) {
    this.#maxLines = maxLines;
    this.#lines = maxLines > 0 ? [] : undefined;
  }

  /** Number of lines so far, including those that were not kept. */
  get count(): number {
    return this.#count;
  }

  add(atMs: number, text: string): void {
    this.#count++;
    this.#mix(Math.round(atMs * 1000));
    for (let i = 0; i < text.length; i++) this.#mix(text.charCodeAt(i));
    if (this.#lines === undefined) return;
    this.#lines.push(`${atMs.toFixed(3).padStart(12)} ${text}`);
    // Remove many lines at once, because each removal copies the array.
    if (this.#lines.length >= 2 * this.#maxLines) this.#lines.splice(0, this.#maxLines);
  }

  /** 16 hexadecimal digits. Different runs have different digests, with very high probability. */
  digest(): string {
    return [this.#first, this.#second].map((half) => (half >>> 0).toString(16).padStart(8, '0')).join('');
  }

  lines(): readonly string[] {
    return this.#lines?.slice(-this.#maxLines) ?? [];
  }

  /** Two multiplicative hashes with different odd factors, similar to FNV. */
  #mix(value: number): void {
    this.#first = Math.imul(this.#first ^ value, 0x9e3779b1);
    this.#second = Math.imul((this.#second ^ value) + (this.#first >>> 15), 0x5f356495);
  }
}
