import { StringDecoder } from 'node:string_decoder';
import type { RestBatch } from './batch.ts';
import type { ReplyVisitor } from './reply-scanner.ts';

/**
 * Converts replies to an HTTP response body as they arrive. In `open`, `kind` is the RESP2 type character (`+` status,
 * `-` error, `:` integer, `$` bulk string, `*` array), and `line` is the rest of that line. A length of -1 means null.
 */
export interface Format extends ReplyVisitor {
  readonly contentType: string;
  readonly encoding: 'utf8' | 'latin1';
  /** The part of the body that has not been sent. */
  text: string;
  /** Set if the whole request failed, in which case `text` is not sent. */
  readonly error?: string | undefined;
  readonly isDone: boolean;
}

const lineFeed = 0x0a;
const carriageReturn = 0x0d;
const space = 0x20;

/** Errors are truncated to this size, because they can echo a huge argument and are encoded in one step. */
const maxErrorBytes = 1_048_576;

/** Decodes an error message whose UTF-8 bytes were read as Latin-1. */
function decodeUtf8(line: string): string {
  return Buffer.from(line.slice(0, maxErrorBytes), 'latin1').toString();
}

/** Formats each reply as `{"result"}` or `{"error"}`, wrapped in an array unless the request is a single command. */
export class JsonFormat implements Format {
  readonly contentType = 'application/json; charset=utf-8';
  readonly encoding = 'utf8';
  text = '';
  error: string | undefined;
  isDone = false;
  readonly #batch: Pick<RestBatch, 'count' | 'rejections'>;
  readonly #isBatch: boolean;
  readonly #isBase64: boolean;
  readonly #decoder: StringDecoder;
  /** The closing characters for each open element, or an empty string if it needs none. */
  readonly #closers: string[] = [];
  /** Whether the next element is the first in its array, and so needs no comma. */
  #isFirst = true;
  #resultCount = 0;

  constructor(batch: Pick<RestBatch, 'count' | 'rejections'>, isBatch: boolean, isBase64: boolean) {
    this.#batch = batch;
    this.#isBatch = isBatch;
    this.#isBase64 = isBase64;
    this.#decoder = new StringDecoder(isBase64 ? 'base64' : 'utf8');
    if (isBatch) this.text = '[';
    this.#writeRejections();
  }

  open(kind: string, line: string, depth: number): void {
    if (!this.#isFirst) this.text += ',';
    if (kind === '-') {
      this.#addError(decodeUtf8(line), depth);
      this.#closers.push('');
      return;
    }
    if (depth === 0) this.text += '{"result":';
    let closer = '';
    if (kind === ':') this.text += line;
    else if (kind === '+') this.text += this.#encodeStatus(line, depth);
    else if (line === '-1') this.text += 'null';
    else {
      this.text += kind === '*' ? '[' : '"';
      closer = kind === '*' ? ']' : '"';
    }
    this.#closers.push(depth === 0 ? `${closer}}` : closer);
    this.#isFirst = true;
  }

  part(bytes: Buffer): void {
    const text = this.#decoder.write(bytes);
    // Escape the text, but leave the surrounding quotes to `open` and `close`.
    this.text += this.#isBase64 ? text : JSON.stringify(text).slice(1, -1);
  }

  close(depth: number): void {
    const closer = this.#closers.pop()!;
    // At the end of a string, flush the bytes that the decoder has buffered.
    this.text += closer[0] === '"' ? this.#decoder.end() + closer : closer;
    this.#isFirst = false;
    if (depth > 0) return;
    this.#resultCount++;
    this.#writeRejections();
  }

  /** Encodes a status reply. In base64 mode, clients decode every string except a top-level OK. */
  #encodeStatus(line: string, depth: number): string {
    const isPlain = !this.#isBase64 || (line === 'OK' && depth === 0);
    return JSON.stringify(Buffer.from(line, 'latin1').toString(isPlain ? 'utf8' : 'base64'));
  }

  #addError(error: string, depth: number): void {
    if (depth === 0 && !this.#isBatch) this.error = error;
    else this.text += JSON.stringify({ error });
  }

  /** Writes the errors of the rejected commands that come next, and ends the body after the last result. */
  #writeRejections(): void {
    const { rejections, count } = this.#batch;
    for (; rejections.has(this.#resultCount); this.#resultCount++) {
      if (!this.#isFirst) this.text += ',';
      this.#isFirst = false;
      this.#addError(rejections.get(this.#resultCount)!, /* depth */ 0);
    }
    this.isDone = this.#resultCount === count;
    if (this.isDone) this.text += this.#isBatch ? ']\n' : '\n';
  }
}

/** Skips the replies to queued commands. The elements of the reply to EXEC are the results. */
export class TransactionFormat extends JsonFormat {
  #repliesToSkip: number;
  /** The error from the first command that failed to queue. It is more informative than EXECABORT. */
  #cause: string | undefined;

  constructor(batch: Pick<RestBatch, 'count' | 'rejections'>, isBase64: boolean) {
    const isBatch = true;
    super(batch, isBatch, isBase64);
    this.#repliesToSkip = batch.count;
  }

  override open(kind: string, line: string, depth: number): void {
    if (depth > 0) super.open(kind, line, depth - 1);
    else if (kind === '-') this.#cause ??= decodeUtf8(line);
  }

  override close(depth: number): void {
    if (depth > 0) super.close(depth - 1);
    else this.#onReplyEnd();
  }

  /** Fails the request if the reply to EXEC has ended without providing the results. */
  #onReplyEnd(): void {
    const isExecReply = this.#repliesToSkip === 0;
    this.#repliesToSkip--;
    if (!isExecReply || this.isDone) return;
    this.error = this.#cause ?? 'EXECABORT the transaction was discarded';
    this.isDone = true;
  }
}

/** Passes replies through as raw RESP. */
export class RespFormat implements Format {
  readonly contentType = 'application/octet-stream';
  readonly encoding = 'latin1';
  text = '';
  readonly #batch: Pick<RestBatch, 'count' | 'rejections'>;
  #isBulk = false;
  #replyCount = 0;

  constructor(batch: Pick<RestBatch, 'count' | 'rejections'>) {
    this.#batch = batch;
    this.#writeRejections();
  }

  get isDone(): boolean {
    return this.#replyCount === this.#batch.count;
  }

  open(kind: string, line: string): void {
    this.text += `${kind}${line}\r\n`;
    this.#isBulk = kind === '$' && line !== '-1';
  }

  part(bytes: Buffer): void {
    this.text += bytes.toString('latin1');
  }

  close(depth: number): void {
    if (this.#isBulk) this.text += '\r\n';
    this.#isBulk = false;
    if (depth > 0) return;
    this.#replyCount++;
    this.#writeRejections();
  }

  #writeRejections(): void {
    const { rejections } = this.#batch;
    while (rejections.has(this.#replyCount)) this.text += `-${rejections.get(this.#replyCount++)}\r\n`;
  }
}

/** One server-sent event for each reply, with its elements joined by commas: `data: message,news,hello`. */
export class EventFormat implements Format {
  readonly contentType = 'text/event-stream; charset=utf-8';
  readonly encoding = 'latin1';
  text = '';
  error: string | undefined;
  readonly acceptsStatusParts = true;
  /** Whether `text` ends in the middle of an event. */
  isInEvent = false;
  /** The last byte of the current element, or 0. */
  #lastByte = 0;

  get isDone(): boolean {
    return this.error !== undefined;
  }

  open(kind: string, line: string): void {
    if (kind === '-') this.error = decodeUtf8(line);
    if (kind === '-' || kind === '*') return;
    this.text += this.isInEvent ? ',' : 'data: ';
    this.isInEvent = true;
    this.#lastByte = 0;
    if (kind !== '$') this.text += line === 'OK' ? '"OK"' : line;
  }

  /**
   * Upstash's client treats every line that starts with `data: ` as a message. Continuation lines therefore omit the
   * space, so that a publisher cannot forge a message. Browsers join the lines and strip one leading space from each.
   */
  part(bytes: Buffer): void {
    let last = this.#lastByte;
    this.#lastByte = bytes.at(-1) ?? last;
    if (!isBreak(last) && !bytes.includes(lineFeed) && !bytes.includes(carriageReturn)) {
      this.text += bytes.toString('latin1');
      return;
    }
    // In the worst case, every byte is a line break.
    const lines = Buffer.allocUnsafe(continuationPrefix.length * bytes.length);
    let end = 0;
    for (let at = 0; at < bytes.length; at++) {
      const byte = bytes[at]!;
      // Double a line's leading space, which browsers strip. CR, LF and CRLF each start one continuation line.
      if (!isBreak(byte)) {
        if (byte === space && isBreak(last)) lines[end++] = byte;
        lines[end++] = byte;
      } else if (byte === carriageReturn || last !== carriageReturn)
        for (let i = 0; i < continuationPrefix.length; i++) lines[end++] = continuationPrefix[i]!;
      last = byte;
    }
    this.text += lines.toString('latin1', 0, end);
  }

  close(depth: number): void {
    if (depth > 0 || !this.isInEvent) return;
    this.text += '\n\n';
    this.isInEvent = false;
  }
}

const continuationPrefix = Buffer.from('\ndata:');

function isBreak(byte: number): boolean {
  return byte === lineFeed || byte === carriageReturn;
}
