/** Receives the elements of replies in order. `depth` is 0 for a whole reply. */
export interface ReplyVisitor {
  /** Called when an element starts. `kind` is its RESP2 type byte, and `line` the rest of that line, as Latin-1. */
  open(kind: string, line: string, depth: number): void;
  /** Called with each chunk of a bulk string. */
  part(bytes: Buffer): void;
  /** Whether a long status goes to `part`, like a bulk string. MONITOR lines can be very long. */
  readonly acceptsStatusParts?: boolean;
  /** Called when the innermost open element ends. */
  close(depth: number): void;
}

const lineFeed = 0x0a;
const carriageReturn = 0x0d;
/** An incomplete status line longer than this is streamed, if the visitor accepts that. */
const longLineBytes = 1_024;

/** A streaming RESP2 parser. It buffers at most one incomplete line, so even huge replies need little memory. */
export class ReplyScanner {
  readonly #visitor: ReplyVisitor;
  /** The number of unfinished elements in each open array. */
  readonly #remainingElements: number[] = [];
  #line = '';
  /** The number of bytes remaining in the current bulk string, including its CRLF. */
  #bulkBytes = 0;
  #isInStatus = false;

  constructor(visitor: ReplyVisitor) {
    this.#visitor = visitor;
  }

  push(chunk: Buffer): void {
    for (let at = 0; at < chunk.length; )
      if (this.#isInStatus) at = this.#scanStatus(chunk, at);
      else at = this.#bulkBytes > 0 ? this.#scanBulk(chunk, at) : this.#scanLine(chunk, at);
  }

  /** Streams part of a long status line. Like the other scan methods, returns the next position in the chunk. */
  #scanStatus(chunk: Buffer, at: number): number {
    const end = chunk.indexOf(carriageReturn, at);
    this.#visitor.part(chunk.subarray(at, end === -1 ? chunk.length : end));
    if (end === -1) return chunk.length;
    this.#isInStatus = false;
    // Only the CRLF remains, which is consumed like the end of a bulk string.
    this.#bulkBytes = 2;
    return end;
  }

  #scanBulk(chunk: Buffer, at: number): number {
    const end = Math.min(chunk.length, at + this.#bulkBytes);
    const contentEnd = Math.min(end, at + this.#bulkBytes - 2);
    if (contentEnd > at) this.#visitor.part(chunk.subarray(at, contentEnd));
    this.#bulkBytes -= end - at;
    if (this.#bulkBytes === 0) this.#close();
    return end;
  }

  #scanLine(chunk: Buffer, at: number): number {
    const end = chunk.indexOf(lineFeed, at);
    this.#line += chunk.toString('latin1', at, end === -1 ? chunk.length : end);
    if (end === -1) {
      if (this.#visitor.acceptsStatusParts && this.#line.length > longLineBytes && this.#line[0] === '+') {
        const partialLine = Buffer.from(this.#line, 'latin1');
        this.#line = '';
        this.#isInStatus = true;
        this.#visitor.open('$', '', this.#remainingElements.length);
        this.push(partialLine.subarray(1));
      }
      return chunk.length;
    }
    const kind = this.#line[0]!;
    const line = this.#line.slice(1, -1);
    this.#line = '';
    this.#visitor.open(kind, line, this.#remainingElements.length);
    if (kind === '$' && line !== '-1') this.#bulkBytes = Number(line) + 2;
    else if (kind === '*' && Number(line) > 0) this.#remainingElements.push(Number(line));
    else this.#close();
    return end + 1;
  }

  /** Ends the current element, and every array that it completes. */
  #close(): void {
    const remaining = this.#remainingElements;
    this.#visitor.close(remaining.length);
    while (remaining.length > 0 && --remaining[remaining.length - 1]! === 0) {
      remaining.pop();
      this.#visitor.close(remaining.length);
    }
  }
}
