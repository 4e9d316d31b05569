import { lendBuffer, returnBuffer, type Share, type SharedBudget } from '@dcache/base';

/** A message of a body, after its prefix of five bytes (gRPC over HTTP/2, "Length-Prefixed-Message"). */
export interface Message {
  readonly bytes: Buffer;
  readonly isCompressed: boolean;
}

const prefixBytes = 5;

/** An incomplete message reserves memory in steps of this size, in bytes. */
const stepBytes = 65_536;

/** Initial buffer for an incomplete message. It doubles as data arrives, because the stated length can be false. */
const firstBytes = 4_096;

const nothing: Buffer = Buffer.alloc(0);

/** Why a body is invalid. `no-room`: the client has sent nothing for some time, and others need the memory. */
export type BodyFault = 'too-large' | 'no-room' | 'malformed';

/**
 * Divides a body into messages. A message that arrives in one piece is not copied. Otherwise its parts are collected in
 * a buffer that grows with them, in the memory that all clients share.
 */
export class MessageReader {
  readonly #maxBytes: number;
  readonly #budget: SharedBudget;
  readonly #evict: () => void;
  /** Set while there is an incomplete message. */
  #share: Share | undefined;
  #held: Buffer = nothing;
  #heldBytes = 0;

  /** `evict` must end the call. It is called if the client sends nothing while others wait for memory. */
  constructor(maxBytes: number, budget: SharedBudget, evict: () => void) {
    this.#maxBytes = maxBytes;
    this.#budget = budget;
    this.#evict = evict;
  }

  /** Whether a part of a message has arrived. */
  get isInside(): boolean {
    return this.#heldBytes > 0;
  }

  get heldBytes(): number {
    return this.#heldBytes;
  }

  /** The size of the incomplete message with its prefix. Undefined if it is not known yet. */
  get neededBytes(): number | undefined {
    return this.#heldBytes < prefixBytes ? undefined : prefixBytes + this.#held.readUInt32BE(1);
  }

  /** Set while the client cannot send the rest, because other requests are processed first. */
  set isPaused(isPaused: boolean) {
    if (this.#share) this.#share.isPaused = isPaused;
  }

  /** Calls `run` when there is memory for the whole message. It must be incomplete, and its size known. */
  reserve(run: () => void): void {
    const share = this.#share!;
    const needed = this.neededBytes!;
    const missing = needed - this.#held.length;
    const grow = (): void => {
      this.#held = grown(this.#held, this.#heldBytes, needed);
      run();
    };
    if (share.take(missing)) return grow();
    void share.wait(missing).then((isTaken) => {
      // Otherwise the call has ended.
      if (isTaken) grow();
    });
  }

  /** Calls `run` when there is memory for more of the message. */
  whenRoom(run: () => void): void {
    const share = this.#share;
    if (!share || share.fits(0)) return run();
    void share.wait(stepBytes).then((isTaken) => {
      if (!isTaken) return;
      share.give(stepBytes);
      run();
    });
  }

  /** Returns the messages that these bytes complete, or an error. After an error, do not call it again. */
  read(bytes: Buffer): readonly Message[] | BodyFault {
    const messages: Message[] = [];
    let at = 0;
    while (at < bytes.length) {
      const needed =
        this.#heldBytes === 0 ? this.#needed(bytes, at, bytes.length) : this.#needed(this.#held, 0, this.#heldBytes);
      if (typeof needed === 'string') return needed;
      if (this.#heldBytes === 0 && needed <= bytes.length - at && needed !== unknown) {
        messages.push(messageOf(bytes.subarray(at, at + needed)));
        at += needed;
        continue;
      }
      const length =
        Math.min(needed === unknown ? prefixBytes : needed, this.#heldBytes + bytes.length - at) - this.#heldBytes;
      this.#hold(bytes.subarray(at, at + length), needed);
      at += length;
      if (this.#heldBytes !== needed) continue;
      messages.push(messageOf(this.#held.subarray(0, needed)));
      this.release();
    }
    return messages;
  }

  /** Drops the incomplete message. */
  release(): void {
    this.#share?.close();
    this.#share = undefined;
    this.#held = nothing;
    this.#heldBytes = 0;
  }

  /** Copies the bytes, because a few of them would keep the whole socket buffer in memory. */
  #hold(part: Buffer, needed: number): void {
    this.#share ??= this.#budget.open(this.#evict);
    this.#share.moved();
    const length = this.#heldBytes + part.length;
    if (length > this.#held.length) {
      const capacity = Math.max(length, Math.min(needed, Math.max(firstBytes, this.#held.length * 2)));
      this.#share.hold(capacity - this.#held.length);
      this.#held = grown(this.#held, this.#heldBytes, capacity);
    }
    part.copy(this.#held, this.#heldBytes);
    this.#heldBytes = length;
  }

  /** The size of the message that starts here, with its prefix. `unknown` if the prefix is incomplete. */
  #needed(bytes: Buffer, start: number, end: number): number | BodyFault {
    if (bytes[start]! > 1) return 'malformed';
    if (end - start < prefixBytes) return unknown;
    const length = bytes.readUInt32BE(start + 1);
    return length > this.#maxBytes ? 'too-large' : prefixBytes + length;
  }
}

function grown(bytes: Buffer, length: number, capacity: number): Buffer {
  const larger = lendBuffer(capacity);
  bytes.copy(larger, 0, 0, length);
  returnBuffer(bytes);
  return larger;
}

const unknown: number = Number.POSITIVE_INFINITY;

function messageOf(bytes: Buffer): Message {
  return { bytes: bytes.subarray(prefixBytes), isCompressed: bytes[0] === 1 };
}
