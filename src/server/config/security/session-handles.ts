import { createHmac } from 'node:crypto';
import type { SessionHandles } from '#protocol/commands';

/** The two halves of a 53-bit number. */
const lowRange = 2 ** 26;
const highRange = 2 ** 27;
const rounds = [0, 1, 2, 3, 4, 5, 6, 7];
const maxCachedIds = 4_096;

/**
 * Hides the IDs of sessions from a token with a prefix. IDs are revisions, which are easy to guess, and the log does not
 * record who opened a session. A handle is the ID encrypted with a Feistel network, under a key that the client does not
 * know. A guessed handle, or one of another prefix, therefore decrypts to a session that does not exist.
 */
export class EncryptedHandles implements SessionHandles {
  readonly #key: Buffer;
  readonly #idsByHandle = new Map<number, number>();

  /** All nodes must use the same `secret`. */
  constructor(secret: string, prefix: string) {
    this.#key = createHmac('sha256', secret).update(`dcache session handles ${prefix}`).digest();
  }

  handleOf(id: number): number {
    return rounds.reduce(this.#round, id);
  }

  idOf(handle: number): number {
    let id = this.#idsByHandle.get(handle);
    if (id === undefined) {
      if (this.#idsByHandle.size >= maxCachedIds) this.#idsByHandle.clear();
      id = rounds.reduceRight(this.#round, handle);
      this.#idsByHandle.set(handle, id);
    }
    return id;
  }

  /** Scrambles one half with a hash of the other. Each round is its own inverse. */
  readonly #round = (value: number, round: number): number => {
    const high = Math.floor(value / lowRange);
    const low = value % lowRange;
    const hashOf = (half: number): number =>
      createHmac('sha256', this.#key).update(`${round} ${half}`).digest().readUInt32LE();
    return round % 2 === 0
      ? high * lowRange + (low ^ (hashOf(high) % lowRange))
      : (high ^ (hashOf(low) % highRange)) * lowRange + low;
  };
}
