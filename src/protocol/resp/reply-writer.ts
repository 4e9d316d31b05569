import {
  copyViewed,
  digitCount,
  formatDouble,
  headOf,
  isLent,
  lendBuffer,
  maxEagerBytes,
  putBytes,
  returnBuffer,
  utf8,
  type ViewedBytes,
  viewed,
  writeDigits,
} from '#base';
import {
  type ElementWriter,
  noReply,
  nullArray,
  RespBigNumber,
  RespDouble,
  RespEncoded,
  RespError,
  RespItems,
  RespMap,
  RespPairs,
  RespPush,
  RespReplies,
  type RespReply,
  RespSet,
  type RespShape,
  RespSimple,
  RespVerbatim,
  type RespVersion,
} from './reply.ts';
import { Kind } from './reply-kind.ts';

/**
 * Values of at least this size are sent without copying. So are large values from the buffer pool (`isLent`), which go
 * back to the pool once they are sent.
 */
const largeBytes = 16_384;
/**
 * Once a buffer reaches this size, a new one is started instead of growing it. The pool would count larger buffers as
 * transfers of large values, for which the node lets its heap grow further.
 */
const partBytes = 32_768;
const noBuffer: Uint8Array = Buffer.alloc(0);

const carriageReturn = 0x0d;
const lineFeed = 0x0a;
const space = 0x20;
const digitZero = 0x30;
/** The longest header of a number or string: the type byte, 16 digits and CRLF. */
const maxHeaderBytes = 19;

/** Encodes replies in order. Small replies are coalesced, so that an event loop turn needs only one write. */
export class RespReplyWriter implements ElementWriter {
  version: RespVersion = 2;
  /** Finished output that precedes `#buffer`. */
  #parts: Uint8Array[] | undefined;
  #partsBytes = 0;
  #buffer = noBuffer;
  /** `#buffer` with a view. Created on demand. */
  #viewed: ViewedBytes | undefined;
  #at = 0;
  /** The next buffer's initial size, based on the previous output. A connection's replies are often similar in size. */
  #expectedBytes = 0;
  readonly #releasesItems: boolean;

  /** Set `releasesItems` if no reply is used again after it is written, so that its packed items can be reused. */
  constructor({ releasesItems = false }: { readonly releasesItems?: boolean } = {}) {
    this.#releasesItems = releasesItems;
  }

  /** Number of bytes that `take` would return. */
  get length(): number {
    return this.#partsBytes + this.#at;
  }

  write(reply: RespReply): void {
    if (typeof reply === 'number') this.#writeNumber(Kind.integer, reply);
    else if (reply instanceof RespSimple) this.#writeLine(Kind.simple, reply.text);
    else if (reply instanceof Uint8Array) this.#writeBulk(Kind.bulk, reply);
    else if (Array.isArray(reply)) this.#writeItems(Kind.array, reply);
    else if (typeof reply === 'string') this.#writeBulk(Kind.bulk, utf8(reply));
    else if (typeof reply === 'bigint') this.#writeLine(Kind.integer, String(reply));
    else if (reply === undefined || reply === nullArray) {
      if (this.version === 3) this.#writeLine(Kind.null, '');
      else this.#writeLine(reply === undefined ? Kind.bulk : Kind.array, '-1');
    } else if (typeof reply === 'boolean') {
      if (this.version === 3) this.#writeLine(Kind.boolean, reply ? 't' : 'f');
      else this.#writeNumber(Kind.integer, Number(reply));
    } else if (reply !== noReply) this.#writeOther(reply);
  }

  /** Starts a compound reply of `count` items. Call `writeItem` for each item afterwards. */
  open(shape: RespShape | 'flat', count: number): void {
    const isFlat = shape === 'flat' || (this.version === 2 && (shape === 'map' || shape === 'pairs'));
    if (isFlat || this.version === 2) this.#writeNumber(Kind.array, isFlat ? 2 * count : count);
    else if (shape === 'map') this.#writeNumber(Kind.map, count);
    else this.#writeNumber(shape === 'set' ? Kind.set : Kind.array, count);
  }

  /** Writes one item of a compound reply. An item has one or two elements. */
  writeItem(shape: RespShape, elements: readonly RespReply[]): void {
    if (shape === 'pairs' && this.version === 3) this.write(elements);
    else for (const element of elements) this.write(element);
  }

  bulk(source: ViewedBytes, from: number, to: number): void {
    const length = to - from;
    if (length >= largeBytes) return this.#writeBulk(Kind.bulk, source.bytes.subarray(from, to));
    const buffer = this.#reserve(maxHeaderBytes + length + 2);
    this.#viewed ??= viewed(buffer);
    const at = putNumber(buffer, this.#at, Kind.bulk, length);
    this.#at = putLineEnd(buffer, copyViewed(source, from, this.#viewed, at, length));
  }

  double(value: number): void {
    this.#writeScore(value, /* isBulk */ this.version === 2);
  }

  doubleText(value: number): void {
    this.#writeScore(value, /* isBulk */ true);
  }

  array(count: number): void {
    this.#writeNumber(Kind.array, count);
  }

  /** Returns and removes all bytes, in as few parts as possible. The parts may be lent buffers. */
  take(): readonly Uint8Array[] {
    this.#expectedBytes = Math.min(this.#at, largeBytes);
    this.#endPart();
    const parts = this.#parts ?? [];
    this.#parts = undefined;
    this.#partsBytes = 0;
    return parts;
  }

  /** Like `take`, but returns one array, which belongs to the caller. It may be a lent buffer. */
  takeWhole(): Uint8Array {
    const isOwnBuffer = this.#parts === undefined && this.#at > 0;
    const parts = this.take();
    return isOwnBuffer ? parts[0]! : Buffer.concat(parts);
  }

  /** Writes the less common reply classes, most of which differ between RESP2 and RESP3. */
  #writeOther(reply: object): void {
    const isResp2 = this.version === 2;
    if (reply instanceof RespItems) {
      if (reply.shape !== 'single') this.open(reply.shape, reply.count);
      reply.writeTo(this, !isResp2);
      if (this.#releasesItems) reply.release();
    } else if (reply instanceof RespDouble) this.#writeDouble(reply.text ?? formatDouble(reply.value), isResp2);
    else if (reply instanceof RespMap && reply.isNested && isResp2) this.write(reply.pairs);
    else if (reply instanceof RespMap || reply instanceof RespPairs) {
      const shape = reply instanceof RespMap ? 'map' : 'pairs';
      this.open(shape, reply.pairs.length);
      for (const pair of reply.pairs) this.writeItem(shape, pair);
    } else if (reply instanceof RespSet) this.#writeItems(isResp2 ? Kind.array : Kind.set, reply.items);
    else if (reply instanceof RespPush) this.#writeItems(isResp2 ? Kind.array : Kind.push, reply.items);
    else if (reply instanceof RespError) this.#writeSanitizedLine(Kind.error, reply.message);
    else if (reply instanceof RespReplies) for (const part of reply.all) this.write(part);
    else if (reply instanceof RespEncoded) for (const part of reply.parts) this.#addWithoutCopy(part);
    else if (reply instanceof RespVerbatim)
      this.#writeBulk(isResp2 ? Kind.bulk : Kind.verbatim, utf8(isResp2 ? reply.text : `txt:${reply.text}`));
    else if (reply instanceof RespBigNumber) {
      if (isResp2) this.write(reply.digits);
      else this.#writeSanitizedLine(Kind.bigNumber, reply.digits);
    }
  }

  #writeScore(value: number, isBulk: boolean): void {
    // Most scores are counts or timestamps, which need no string.
    if (!(value > 0 && Number.isSafeInteger(value))) return this.#writeDouble(formatDouble(value), isBulk);
    const count = digitCount(value);
    const buffer = this.#reserve(2 * maxHeaderBytes);
    let at = this.#at;
    if (isBulk) at = putNumber(buffer, at, Kind.bulk, count);
    else buffer[at++] = Kind.double;
    this.#at = putLineEnd(buffer, writeDigits(buffer, at, count, value));
  }

  #writeDouble(text: string, isBulk: boolean): void {
    if (isBulk) this.#writeNumber(Kind.bulk, text.length);
    this.#writeLine(isBulk ? undefined : Kind.double, text);
  }

  #writeItems(kind: number, items: readonly RespReply[]): void {
    this.#writeNumber(kind, items.length);
    // Most items are strings, which need no recursion.
    for (const item of items)
      if (item instanceof Uint8Array) this.#writeBulk(Kind.bulk, item);
      else this.write(item);
  }

  #writeBulk(kind: number, value: Uint8Array): void {
    const { length } = value;
    this.#writeNumber(kind, length);
    const shouldCopy = length <= maxEagerBytes || (length < largeBytes && !isLent(value));
    if (shouldCopy) return this.#copyLine(value);
    this.#addWithoutCopy(value);
    // Only the terminating CRLF remains.
    this.#writeLine(undefined, '');
  }

  /** Writes a line whose text may come from a client, replacing line breaks with spaces. */
  #writeSanitizedLine(kind: number, text: string): void {
    this.#reserve(1)[this.#at++] = kind;
    const bytes = utf8(text);
    for (let at = 0; at < bytes.length; at++)
      if (bytes[at] === carriageReturn || bytes[at] === lineFeed) bytes[at] = space;
    this.#copyLine(bytes);
  }

  /** Writes the type byte, a number and CRLF. Non-negative 32-bit integers are formatted without creating a string. */
  #writeNumber(kind: number, value: number): void {
    if (value < 0 || (value | 0) !== value) return this.#writeLine(kind, String(value));
    const buffer = this.#reserve(digitCount(value) + 3);
    this.#at = putNumber(buffer, this.#at, kind, value);
  }

  /** Writes a line of Latin-1 text, after the type byte `kind` if there is one. */
  #writeLine(kind: number | undefined, text: string): void {
    const buffer = this.#reserve(text.length + (kind === undefined ? 2 : 3));
    let at = this.#at;
    if (kind !== undefined) buffer[at++] = kind;
    for (let i = 0; i < text.length; i++) buffer[at++] = text.charCodeAt(i);
    buffer[at++] = carriageReturn;
    buffer[at++] = lineFeed;
    this.#at = at;
  }

  #copyLine(bytes: Uint8Array): void {
    const buffer = this.#reserve(bytes.length + 2);
    const end = this.#at + bytes.length;
    putBytes(buffer, this.#at, bytes);
    buffer[end] = carriageReturn;
    buffer[end + 1] = lineFeed;
    this.#at = end + 2;
  }

  #addWithoutCopy(part: Uint8Array): void {
    this.#endPart();
    this.#addPart(part);
    this.#expectedBytes = 0;
  }

  /** Returns the buffer, after growing it if necessary to fit `bytes` more bytes at `#at`. */
  #reserve(bytes: number): Uint8Array {
    return this.#at + bytes <= this.#buffer.length ? this.#buffer : this.#grow(bytes);
  }

  #grow(bytes: number): Uint8Array {
    const doubledSize = Math.min(2 * this.#buffer.length, partBytes);
    if (this.#buffer.length >= partBytes) this.#endPart();
    const size = Math.max(this.#at + bytes, doubledSize, this.#expectedBytes);
    // New buffers for all output would cause several full garbage collections per second.
    const newBuffer = size > maxEagerBytes ? lendBuffer(size) : Buffer.allocUnsafe(size);
    if (this.#at > 0) newBuffer.set(this.#buffer.subarray(0, this.#at));
    if (this.#buffer.length > maxEagerBytes) returnBuffer(this.#buffer);
    this.#buffer = newBuffer;
    this.#viewed = undefined;
    return newBuffer;
  }

  /** Moves the contents of `#buffer` to the finished output. */
  #endPart(): void {
    if (this.#at > 0) this.#addPart(headOf(this.#buffer, this.#at));
    this.#buffer = noBuffer;
    this.#viewed = undefined;
    this.#at = 0;
  }

  #addPart(part: Uint8Array): void {
    if (this.#parts) this.#parts.push(part);
    else this.#parts = [part];
    this.#partsBytes += part.length;
  }
}

/** Writes the type byte, a non-negative 32-bit integer and CRLF. Returns the position after them. */
function putNumber(buffer: Uint8Array, at: number, kind: number, value: number): number {
  buffer[at] = kind;
  if (value >= 100) return putLineEnd(buffer, writeDigits(buffer, at + 1, digitCount(value), value));
  const tens = (value / 10) | 0;
  if (tens > 0) buffer[++at] = digitZero + tens;
  buffer[at + 1] = digitZero + value - 10 * tens;
  return putLineEnd(buffer, at + 2);
}

function putLineEnd(buffer: Uint8Array, at: number): number {
  buffer[at] = carriageReturn;
  buffer[at + 1] = lineFeed;
  return at + 2;
}

/** Encodes one reply. The result may be a lent buffer. */
export function encodeRespReply(reply: RespReply, version: RespVersion): Uint8Array {
  const writer = new RespReplyWriter();
  writer.version = version;
  writer.write(reply);
  return writer.takeWhole();
}
