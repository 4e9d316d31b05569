import {
  type Command,
  CommandType,
  DcacheError,
  maxUnanswered,
  type Reply,
  ReplyType,
  type SessionStamp,
  WriteSequence,
} from '@dcache/protocol/commands';

/** How long the leader stores the session of a node after its last write, in milliseconds of log time. */
const sessionTtlMs = 300_000;

/**
 * The session in which a node sends its clients' writes to the leader. If the response to a write is lost, it can be
 * sent to the next leader and is applied once. Without a session, the client would get an unknown outcome.
 */
export class NodeSession {
  #opening: Promise<void> | undefined;
  #writes: WriteSequence | undefined;

  /** Returns the stamp for a new write. Undefined if `begin` must open a session first, or if `after` is of another session. */
  next(after?: SessionStamp): SessionStamp | undefined {
    return !after || after.session === this.#writes?.session ? this.#writes?.next(after?.sequence) : undefined;
  }

  /** Like `next`, but opens a session if necessary. `open` sends the command for that. */
  async begin(open: (command: Command) => Promise<Reply>): Promise<SessionStamp> {
    for (;;) {
      const stamp = this.next();
      if (stamp) return stamp;
      if (this.#writes && this.#writes.unanswered >= maxUnanswered)
        throw new DcacheError(
          'busy',
          `${maxUnanswered} writes of this node wait for the leader; try again in a moment`,
        );
      // An old write is still unanswered. It keeps its session, and later writes get a new one.
      this.#writes = undefined;
      await this.#open(open);
    }
  }

  /** The write was answered or cancelled, and will not be sent again. */
  end(stamp: SessionStamp): void {
    this.#writes?.end(stamp);
  }

  /** The session has expired on the leader. The next write opens another one. */
  expired({ session }: SessionStamp): void {
    if (session === this.#writes?.session) this.#writes = undefined;
  }

  #open(open: (command: Command) => Promise<Reply>): Promise<void> {
    this.#opening ??= (async () => {
      const reply = await open({ type: CommandType.openSession, ttlMs: sessionTtlMs });
      if (reply.type !== ReplyType.ok) throw new Error(`opening a session was answered with reply type ${reply.type}`);
      this.#writes = new WriteSequence(reply.revision);
    })().finally(() => {
      this.#opening = undefined;
    });
    return this.#opening;
  }
}
