import {
  type Command,
  CommandType,
  type Reply,
  ReplyType,
  type SessionStamp,
  WriteSequence,
} from '@dcache/protocol/commands';

/** How long the leader keeps a node's session after its last write, in milliseconds of log time. */
const sessionTtlMs = 300_000;

/**
 * The session in which a node sends its clients' writes to the leader. If the response to a write is lost, the write
 * can be sent to the next leader, and is still applied only once. Without a session, its outcome would be unknown.
 *
 * A session has room for 4,000 unanswered writes, so a busy node uses several. The node reuses its sessions, because
 * abandoned ones would displace client sessions. The router's limit on pending writes bounds the number of sessions.
 */
export class NodeSession {
  #opening: Promise<void> | undefined;
  /** The open sessions by ID, oldest first. */
  readonly #sessions = new Map<number, WriteSequence>();

  /**
   * Allocates the stamp (session ID and sequence number) for a new write. `after` is a write that must be applied
   * first. Returns undefined if `acquireStamp` must open a session first, or if the session of `after` is full or has
   * expired.
   */
  nextStamp(after?: SessionStamp): SessionStamp | undefined {
    if (after) return this.#sessions.get(after.session)?.next(after.sequence);
    // A write must not overtake writes that are waiting for a new session.
    if (this.#opening) return undefined;
    for (const writes of this.#sessions.values()) {
      const stamp = writes.next();
      if (stamp) return stamp;
    }
    return undefined;
  }

  /** Like `nextStamp`, but opens a session if necessary, using `submit` to submit the command. */
  async acquireStamp(submit: (command: Command) => Promise<Reply>): Promise<SessionStamp> {
    for (;;) {
      const stamp = this.nextStamp();
      if (stamp) return stamp;
      await this.#openSession(submit);
    }
  }

  /** Marks a write as completed or canceled. It must not be sent again. */
  releaseStamp(stamp: SessionStamp): void {
    this.#sessions.get(stamp.session)?.end(stamp);
  }

  /** Discards a session that has expired on the leader, so that later writes use another session. */
  discardExpired({ session }: SessionStamp): void {
    this.#sessions.delete(session);
  }

  /** Opens another session. Concurrent callers share one attempt. */
  #openSession(submit: (command: Command) => Promise<Reply>): Promise<void> {
    this.#opening ??= (async () => {
      const reply = await submit({ type: CommandType.openSession, ttlMs: sessionTtlMs });
      if (reply.type !== ReplyType.ok) throw new Error(`unexpected reply type ${reply.type} when opening a session`);
      // The revision in the reply is the new session's ID.
      this.#sessions.set(reply.revision, new WriteSequence(reply.revision));
    })().finally(() => {
      this.#opening = undefined;
    });
    return this.#opening;
  }
}
