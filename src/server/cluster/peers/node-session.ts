import type { Clock } from '#base';
import { type Command, CommandType, type Reply, ReplyType, type SessionStamp, WriteSequence } from '#protocol/commands';

/** How long the leader keeps a node's session after its last write, in milliseconds of log time. */
const sessionTtlMs = 300_000;
/** A session that has been idle for this long is replaced. If it had expired, a lost response could not be recovered. */
const maxIdleMs = sessionTtlMs / 2;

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
  readonly #sessions = new Map<number, { readonly writes: WriteSequence; usedAtMs: number }>();
  readonly #clock: Pick<Clock, 'monotonicMs'>;

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock;
  }

  /**
   * Allocates the stamp (session ID and sequence number) for a new write. `after` is a write that must be applied
   * first. Returns undefined if `acquireStamp` must open a session first, or if the session of `after` is full or has
   * expired.
   */
  nextStamp(after?: SessionStamp): SessionStamp | undefined {
    const nowMs = this.#clock.monotonicMs();
    if (after) {
      const session = this.#sessions.get(after.session);
      if (session) session.usedAtMs = nowMs;
      return session?.writes.next(after.sequence);
    }
    // A write must not overtake writes that are waiting for a new session.
    if (this.#opening) return undefined;
    for (const [id, session] of this.#sessions) {
      if (nowMs - session.usedAtMs > maxIdleMs) {
        this.#sessions.delete(id);
        continue;
      }
      const stamp = session.writes.next();
      if (!stamp) continue;
      session.usedAtMs = nowMs;
      return stamp;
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
    this.#sessions.get(stamp.session)?.writes.end(stamp);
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
      this.#sessions.set(reply.revision, {
        writes: new WriteSequence(reply.revision),
        usedAtMs: this.#clock.monotonicMs(),
      });
    })().finally(() => {
      this.#opening = undefined;
    });
    return this.#opening;
  }
}
