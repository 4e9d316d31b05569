import { Flag, maxStreamId, u32 } from './frame.ts';
import { ErrorCode, Http2Error, protocolError } from './http2-error.ts';

/** Maximum number of frames in a block. Empty frames do not count towards its size, but cost time. */
const maxFrames = 64;
/** The size of the priority fields: a stream dependency and a weight. */
const priorityBytes = 5;

/** The fields of a HEADERS frame, other than the header block itself. */
export interface BlockHead {
  readonly stream: number;
  /** Whether the frame has the END_STREAM flag. */
  readonly isEnd: boolean;
  /** The stream dependency from the frame's priority fields, or 0. */
  readonly dependsOn: number;
}

/** Receives a complete block: the bytes from `start` to `end`. They are valid only during the call. */
export type OnBlock = (head: BlockHead, bytes: Uint8Array, start: number, end: number) => void;

/**
 * Collects header blocks: a HEADERS frame, followed by CONTINUATION frames if it does not end the block (RFC 9113 §6.2,
 * §6.10). No other frame may come between them, on any stream.
 *
 *     HEADERS  [pad length 1]? [priority 5]? fragment [padding]?
 */
export class HeaderBlocks {
  readonly #maxBytes: number;
  readonly #onBlock: OnBlock;
  /** The incomplete block, if there is one. */
  #partialBlock: { readonly head: BlockHead; readonly parts: Uint8Array[]; bytes: number } | undefined;

  /** `maxBytes` is checked only when a CONTINUATION frame arrives, so it does not limit a block in a single frame. */
  constructor(maxBytes: number, onBlock: OnBlock) {
    this.#maxBytes = maxBytes;
    this.#onBlock = onBlock;
  }

  /** The stream of the incomplete block, or 0. */
  get stream(): number {
    return this.#partialBlock?.head.stream ?? 0;
  }

  onHeaders(flags: number, id: number, bytes: Uint8Array, start: number, end: number): void {
    let from = start;
    let to = end;
    if ((flags & Flag.padded) !== 0) {
      from += 1;
      to -= start < end ? bytes[start]! : 0;
    }
    let dependsOn = 0;
    if ((flags & Flag.priority) !== 0) {
      if (from + priorityBytes <= to) dependsOn = u32(bytes, from) & maxStreamId;
      from += priorityBytes;
    }
    if (from > to) throw protocolError('the frame is too short for its padding and priority fields');
    const head = { stream: id, isEnd: (flags & Flag.endStream) !== 0, dependsOn };
    if ((flags & Flag.endHeaders) !== 0) this.#onBlock(head, bytes, from, to);
    else this.#partialBlock = { head, parts: [new Uint8Array(bytes.subarray(from, to))], bytes: to - from };
  }

  onContinuation(flags: number, id: number, part: Uint8Array): void {
    const partialBlock = this.#partialBlock;
    if (!partialBlock) throw protocolError(`CONTINUATION on stream ${id} without HEADERS`);
    partialBlock.bytes += part.length;
    if (partialBlock.bytes > this.#maxBytes || partialBlock.parts.length >= maxFrames)
      throw new Http2Error(
        ErrorCode.enhanceYourCalm,
        `the header block exceeds ${this.#maxBytes} bytes or ${maxFrames} frames`,
      );
    // Copy the fragment, because the input buffer may be reused. `slice` of a `Buffer` would not copy.
    partialBlock.parts.push(new Uint8Array(part));
    if ((flags & Flag.endHeaders) === 0) return;
    this.#partialBlock = undefined;
    const block = new Uint8Array(partialBlock.bytes);
    let at = 0;
    for (const piece of partialBlock.parts) {
      block.set(piece, at);
      at += piece.length;
    }
    this.#onBlock(partialBlock.head, block, 0, block.length);
  }
}
