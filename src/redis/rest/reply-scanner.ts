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
const crlfBytes = 2;
/** An incomplete status line longer than this is streamed, if the visitor accepts that. */
const longLineBytes = 1_024;

/** A streaming RESP2 parser. It buffers at most one incomplete line, so even huge replies need little memory. */
export class ReplyScanner {
  readonly #visitor: ReplyVisitor;
  /** The number of unfinished elements in each open array. */
  readonly #remainingElements: number[] = [];
  #line = '';
  /** The number of bytes remaining in the current bulk string, including its CRLF. */
  #remainingBulkBytes = 0;
  #isStreamingStatus = false;

  constructor(visitor: ReplyVisitor) {
    this.#visitor = visitor;
  }

  push(chunk: Buffer): void {
    for (let at = 0; at < chunk.length;)
      if (this.#isStreamingStatus) at = this.#scanStatus(chunk, at);
      else if (this.#remainingBulkBytes > 0) at = this.#scanBulk(chunk, at);
      else at = this.#scanLine(chunk, at);
  }

  /** Streams part of a long status line. Like the other scan methods, returns the next position in the chunk. */
  #scanStatus(chunk: Buffer, at: number): number {
    const end = chunk.indexOf(carriageReturn, at);
    this.#visitor.part(chunk.subarray(at, end === -1 ? chunk.length : end));
    if (end === -1) return chunk.length;
    this.#isStreamingStatus = false;
    // Only the CRLF remains, which is consumed like the end of a bulk string.
    this.#remainingBulkBytes = crlfBytes;
    return end;
  }

  #scanBulk(chunk: Buffer, at: number): number {
    const end = Math.min(chunk.length, at + this.#remainingBulkBytes);
    const contentEnd = Math.min(end, at + this.#remainingBulkBytes - crlfBytes);
    if (contentEnd > at) this.#visitor.part(chunk.subarray(at, contentEnd));
    this.#remainingBulkBytes -= end - at;
    if (this.#remainingBulkBytes === 0) this.#closeElement();
    return end;
  }

  #scanLine(chunk: Buffer, at: number): number {
    const end = chunk.indexOf(lineFeed, at);
    this.#line += chunk.toString('latin1', at, end === -1 ? chunk.length : end);
    if (end === -1) {
      if (this.#visitor.acceptsStatusParts && this.#line.length > longLineBytes && this.#line[0] === '+')
        this.#startStreamingStatus();
      return chunk.length;
    }
    const kind = this.#line[0]!;
    const line = this.#line.slice(1, -1);
    this.#line = '';
    this.#visitor.open(kind, line, this.#remainingElements.length);
    if (kind === '$' && line !== '-1') this.#remainingBulkBytes = Number(line) + crlfBytes;
    else if (kind === '*' && Number(line) > 0) this.#remainingElements.push(Number(line));
    else this.#closeElement();
    return end + 1;
  }

  /** Reports the buffered status line as the start of a bulk string of unknown length, without its leading `+`. */
  #startStreamingStatus(): void {
    const partialLine = Buffer.from(this.#line, 'latin1');
    this.#line = '';
    this.#isStreamingStatus = true;
    this.#visitor.open('$', '', this.#remainingElements.length);
    this.push(partialLine.subarray(1));
  }

  /** Ends the current element, and every array that it completes. */
  #closeElement(): void {
    const remaining = this.#remainingElements;
    this.#visitor.close(remaining.length);
    while (remaining.length > 0) {
      const innermost = remaining.length - 1;
      remaining[innermost]!--;
      if (remaining[innermost] !== 0) break;
      remaining.pop();
      this.#visitor.close(remaining.length);
    }
  }
}
