import { type ByteReader, BytesError, type ByteWriter, QueueMap } from '#base';
import { type Reply, ReplyType, readReply, type SessionStamp, writeReply } from '#protocol/commands';
import { replyBytes, toStorableReply } from './kept-reply.ts';
import { SessionReplies } from './session-replies.ts';

/** Maximum number of sessions. Beyond it, the least recently used session is evicted. */
export const maxSessions = 10_000;
/** Maximum number of replies across all sessions. Beyond it, the least recently used sessions are evicted. */
export const maxReplies = 262_144;
/** Maximum total size of the values in stored replies. Beyond it, the least recently used sessions are evicted. */
const maxAllReplyBytes = 67_108_864;
/** Maximum number of replies for one session. A client with more unanswered writes gets an error. */
export const maxUnanswered = 4_096;

const outOfOrder: Reply = { type: ReplyType.outOfOrder, revision: 0 };

interface Session {
  readonly ttlMs: number;
  lastUsedMs: number;
  /** The lowest sequence number whose reply the client may still need. Earlier replies have been deleted. */
  lowestUnanswered: number;
  readonly replies: SessionReplies;
  /** Size of the values in the replies, in bytes. */
  replyBytes: number;
}

/**
 * Stores the replies for each client session, so that a retried write is applied only once (Ongaro's Raft thesis,
 * §6.3). The table is part of the replicated state. All times are log time, so every node deletes a session at the same
 * log entry.
 */
export class SessionTable {
  /** Sessions by ID, least recently used first. */
  readonly #sessions = new QueueMap<number, Session>();
  /** The last entry of `#sessions`, if known. It need not be moved when it is used again. */
  #newest: Session | undefined;
  /** The number of replies in all sessions. */
  #replyCount = 0;
  #replyBytes = 0;

  get size(): number {
    return this.#sessions.size;
  }

  /** Opens a session. `id` is the revision of the log entry that opens it, so it is unique. */
  open(id: number, ttlMs: number, nowMs: number): void {
    this.expire(nowMs);
    if (this.#sessions.size >= maxSessions) this.#dropOldest();
    this.#putLast(id, { ttlMs, lastUsedMs: nowMs, lowestUnanswered: 1, replies: new SessionReplies(), replyBytes: 0 });
  }

  /** Deletes a session. Returns whether it existed. */
  close(id: number): boolean {
    const session = this.#sessions.get(id);
    if (session) this.#drop(id, session);
    return session !== undefined;
  }

  /**
   * Runs `apply` at most once for each write. A retry gets the stored reply. Returns `sessionExpired` without running
   * `apply` if the session is unknown, has expired or has too many replies, or if the write's reply was already
   * deleted.
   */
  once(stamp: SessionStamp, nowMs: number, apply: () => Reply): Reply {
    const session = this.#sessions.get(stamp.session);
    if (!session || nowMs - session.lastUsedMs > session.ttlMs) {
      if (session) this.#drop(stamp.session, session);
      return { type: ReplyType.sessionExpired, revision: 0 };
    }
    session.lastUsedMs = nowMs;
    if (session !== this.#newest) {
      this.#sessions.delete(stamp.session);
      this.#putLast(stamp.session, session);
    }
    this.#forgetBelow(session, stamp.lowestUnanswered);
    const earlierReply = session.replies.get(stamp.sequence);
    if (earlierReply) return earlierReply;
    // Reject a write whose reply was already deleted, or whose reply there is no room to store.
    if (stamp.sequence < session.lowestUnanswered || session.replies.size >= maxUnanswered)
      return { type: ReplyType.sessionExpired, revision: 0 };
    // `stamp.after` names a write that must be applied first. If that write is missing or out of order, so is this one.
    const predecessorReply = stamp.after ? (session.replies.get(stamp.after) ?? outOfOrder) : undefined;
    // Store `outOfOrder` like any reply, so that no duplicate is applied later and the client can safely resubmit.
    const reply = predecessorReply?.type === ReplyType.outOfOrder ? outOfOrder : apply();
    const storedReply = toStorableReply(reply);
    const bytes = replyBytes(storedReply);
    session.replies.add(stamp.sequence, storedReply);
    session.replyBytes += bytes;
    this.#replyBytes += bytes;
    this.#replyCount++;
    // The current session is the newest, so it is never evicted here.
    while (this.#sessions.size > 1 && (this.#replyCount > maxReplies || this.#replyBytes > maxAllReplyBytes))
      this.#dropOldest();
    return reply;
  }

  /** Whether this write has already been processed. Returns false if the session is unknown. */
  hasPassed({ session, sequence }: SessionStamp): boolean {
    const sessionState = this.#sessions.get(session);
    return (
      sessionState !== undefined &&
      (sequence < sessionState.lowestUnanswered || sessionState.replies.get(sequence) !== undefined)
    );
  }

  /**
   * Deletes sessions that have been idle for longer than their TTL. Stops at the first live session, so one with a
   * shorter TTL may remain. `once` therefore checks the TTL too.
   */
  expire(nowMs: number): void {
    for (const [id, session] of this.#sessions.fromOldest()) {
      if (nowMs - session.lastUsedMs <= session.ttlMs) return;
      this.#drop(id, session);
    }
  }

  /**
   * Encodes the table for a snapshot:
   * count:varint | count x (id, ttlMs, lastUsedMs, lowestUnanswered, count, count x (sequence, reply)), oldest first.
   */
  write(writer: ByteWriter): void {
    writer.varint(this.#sessions.size);
    for (const [id, session] of this.#sessions) {
      writer.varint(id).varint(session.ttlMs).varint(session.lastUsedMs).varint(session.lowestUnanswered);
      writer.varint(session.replies.size);
      for (const { sequence, reply } of session.replies.all()) {
        writer.varint(sequence);
        writeReply(writer, reply);
      }
    }
  }

  /** Reads the result of `write`. Throws a `BytesError`. */
  static read(reader: ByteReader): SessionTable {
    const table = new SessionTable();
    const count = reader.varint();
    if (count > maxSessions) throw new BytesError(`the snapshot has ${count} sessions; the limit is ${maxSessions}`);
    for (let i = 0; i < count; i++) {
      const id = reader.varint();
      const ttlMs = reader.varint();
      const lastUsedMs = reader.varint();
      const lowestUnanswered = reader.varint();
      const replies = new SessionReplies();
      const replyCount = reader.varint();
      if (replyCount > maxUnanswered)
        throw new BytesError(`a session in the snapshot has ${replyCount} replies; the limit is ${maxUnanswered}`);
      let bytes = 0;
      for (let j = 0; j < replyCount; j++) {
        const sequence = reader.varint();
        const reply = readReply(reader);
        replies.add(sequence, reply);
        bytes += replyBytes(reply);
      }
      table.#sessions.set(id, { ttlMs, lastUsedMs, lowestUnanswered, replies, replyBytes: bytes });
      table.#replyCount += replies.size;
      table.#replyBytes += bytes;
    }
    return table;
  }

  /** Inserts a session as the most recently used. It must not already be in the table. */
  #putLast(id: number, session: Session): void {
    this.#sessions.set(id, session);
    this.#newest = session;
  }

  #dropOldest(): void {
    const [oldest] = this.#sessions.fromOldest();
    if (oldest) this.#drop(...oldest);
  }

  #drop(id: number, session: Session): void {
    this.#sessions.delete(id);
    if (session === this.#newest) this.#newest = undefined;
    this.#replyCount -= session.replies.size;
    this.#replyBytes -= session.replyBytes;
  }

  /** Deletes the replies below `lowest`. Costs at most one step for each stored reply. */
  #forgetBelow(session: Session, lowest: number): void {
    const from = session.lowestUnanswered;
    if (lowest <= from) return;
    session.lowestUnanswered = lowest;
    const { replies } = session;
    const sizeBefore = replies.size;
    // Walk whichever is shorter: the range of sequence numbers, or the stored replies.
    if (lowest - from <= replies.size)
      for (let sequence = from; sequence < lowest; sequence++) this.#forget(session, sequence);
    else for (const { sequence } of replies.all()) if (sequence < lowest) this.#forget(session, sequence);
    this.#replyCount -= sizeBefore - replies.size;
  }

  /** Deletes one reply and updates the byte totals. The caller updates `#replyCount`. */
  #forget(session: Session, sequence: number): void {
    if (session.replyBytes > 0) {
      const reply = session.replies.get(sequence);
      const bytes = reply ? replyBytes(reply) : 0;
      session.replyBytes -= bytes;
      this.#replyBytes -= bytes;
    }
    session.replies.delete(sequence);
  }
}
