import { type ByteReader, BytesError, type ByteWriter, QueueMap } from '#base';
import {
  type IdempotencyStamp,
  idempotencyBytes,
  type Reply,
  ReplyType,
  readReply,
  writeReply,
} from '#protocol/commands';
import { nameOf } from '../key-name.ts';
import { toStorableReply } from './kept-reply.ts';

/** Maximum number of keys. Each needs about 200 bytes. */
export const maxIdempotencyKeys = 131_072;
/** Time after which a key is deleted, in milliseconds of log time. */
export const idempotencyWindowMs = 300_000;
/**
 * The minimum retention time in milliseconds, even if the table is full. This limits writes with idempotency keys to
 * 2,184 per second. Any more fail with `busy`.
 */
export const idempotencyMinAgeMs = 60_000;

interface StoredReply {
  /** The hash of the request that used the key, as a Latin-1 string. */
  readonly fingerprint: string;
  readonly reply: Reply;
  /** The log time of the key's first use. */
  readonly atMs: number;
}

/**
 * Replicated state: the reply for each `Idempotency-Key`. A write retried through any node is applied once and gets the
 * same reply. All times are log time, so every node deletes a key at the same log entry. If the table is full and every
 * key is younger than `idempotencyMinAgeMs`, new keys are rejected.
 */
export class IdempotencyTable {
  /** Indexed by the key's hash as a Latin-1 string, in order of first use. Retries do not refresh a key's time. */
  readonly #keys = new QueueMap<string, StoredReply>();

  get size(): number {
    return this.#keys.size;
  }

  /**
   * Runs `apply` unless the key has been used before. If it has, an identical request gets the stored reply, and a
   * different request is rejected. `full` and `tooLarge` replies are not stored, because the write was not applied and
   * may be retried.
   */
  once(stamp: IdempotencyStamp, nowMs: number, apply: () => Reply): Reply {
    this.expire(nowMs);
    const key = nameOf(stamp.key);
    const fingerprint = nameOf(stamp.fingerprint);
    const storedReply = this.#keys.get(key);
    if (storedReply)
      return storedReply.fingerprint === fingerprint ? storedReply.reply : { type: ReplyType.keyReused, revision: 0 };
    if (this.#keys.size >= maxIdempotencyKeys && !this.#makeRoom(nowMs)) return { type: ReplyType.busy, revision: 0 };
    const reply = apply();
    if (reply.type !== ReplyType.full && reply.type !== ReplyType.tooLarge)
      this.#keys.set(key, { fingerprint, reply: toStorableReply(reply), atMs: nowMs });
    return reply;
  }

  /** Deletes keys older than `idempotencyWindowMs`. */
  expire(nowMs: number): void {
    for (const [key, { atMs }] of this.#keys.fromOldest()) {
      if (nowMs - atMs <= idempotencyWindowMs) return;
      this.#keys.delete(key);
    }
  }

  /** Encodes the table, oldest first: `count:varint | count x (key:16 | fingerprint:16 | atMs:varint | reply)`. */
  write(writer: ByteWriter): void {
    writer.varint(this.#keys.size);
    for (const [key, { fingerprint, reply, atMs }] of this.#keys) {
      writer.raw(Buffer.from(key, 'latin1')).raw(Buffer.from(fingerprint, 'latin1')).varint(atMs);
      writeReply(writer, reply);
    }
  }

  /** Reads the result of `write`. Throws a `BytesError`. */
  static read(reader: ByteReader): IdempotencyTable {
    const table = new IdempotencyTable();
    const count = reader.varint();
    if (count > maxIdempotencyKeys)
      throw new BytesError(`the snapshot has ${count} idempotency keys; the limit is ${maxIdempotencyKeys}`);
    for (let i = 0; i < count; i++) {
      const key = nameOf(reader.raw(idempotencyBytes));
      const fingerprint = nameOf(reader.raw(idempotencyBytes));
      const atMs = reader.varint();
      table.#keys.set(key, { fingerprint, atMs, reply: readReply(reader) });
    }
    return table;
  }

  /** Deletes the oldest key if it has reached the minimum age. Returns whether it did. */
  #makeRoom(nowMs: number): boolean {
    const [oldest] = this.#keys.fromOldest();
    if (!oldest) return false;
    const [key, { atMs }] = oldest;
    if (nowMs - atMs < idempotencyMinAgeMs) return false;
    return this.#keys.delete(key);
  }
}
