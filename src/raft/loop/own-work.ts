import { type Message, MessageType, makeMessage, Role } from '../core/message.ts';
import type { RawNode } from '../core/raw-node.ts';
import { announcementLifetimeTimeouts, gracePeriodMs, type MonotonicClock } from './busy.ts';

/** Followers may take this many times as long as the leader to apply an entry. */
const followerSlowdownFactor = 3;

/** Long-running work that this leader has announced. */
interface Work {
  readonly term: number;
  /** When the announced work started blocking the event loop. Undefined once a turn has ended. */
  blockedSinceMs: number | undefined;
  /** The time of the last announcement. */
  readonly announcedAtMs: number;
  /**
   * The last log index at the end of the turn after the latest announcement, or 0 until then. The work lasts until this
   * entry has been applied.
   */
  lastIndex: number;
}

/**
 * Announces this leader's long-running work to its followers, so that they do not campaign. `busy.ts` describes the
 * messages. Also decides how long the leader keeps its role without hearing from them.
 */
export class BusyAnnouncer {
  readonly #clock: MonotonicClock;
  readonly #electionTimeoutMs: number;
  readonly #core: RawNode;
  readonly #send: (message: Message) => void;
  /** Identifies the latest announcement. Extending an announcement keeps its number. */
  #sequence = 0;
  #work: Work | undefined;
  /** The term of the latest announced work, even if that work has ended. */
  #workTerm = 0;
  #tolerateSilenceUntilMs = 0;
  /** The number of `hold` calls that have not been released yet. */
  #holdCount = 0;

  /**
   * `send` must write synchronously. The messages carry no commit index and confirm no read, so they may overtake
   * others.
   */
  constructor(clock: MonotonicClock, electionTimeoutMs: number, core: RawNode, send: (message: Message) => void) {
    this.#clock = clock;
    this.#electionTimeoutMs = electionTimeoutMs;
    this.#core = core;
    this.#send = send;
  }

  /**
   * Whether to tolerate unresponsive followers, because the leader may not have read their responses yet, or they may
   * still be applying a large entry. Merely waiting for a commit does not qualify, because a follower may have failed.
   */
  get shouldTolerateSilence(): boolean {
    return (
      this.#isLeaderOfWorkTerm &&
      (this.#isBlockedUnderAnnouncement || this.#clock.monotonicMs() < this.#tolerateSilenceUntilMs)
    );
  }

  /**
   * Whether the event loop was blocked under an announcement that has not expired. After expiry, another leader may
   * exist.
   */
  get #isBlockedUnderAnnouncement(): boolean {
    const work = this.#work;
    if (work?.blockedSinceMs === undefined) return false;
    return this.#clock.monotonicMs() - work.announcedAtMs < announcementLifetimeTimeouts * this.#electionTimeoutMs;
  }

  get #isLeaderOfWorkTerm(): boolean {
    return this.#core.role === Role.leader && this.#core.term === this.#workTerm;
  }

  /** Begins or extends the announcement. Call it only on the leader. */
  announce(): void {
    const { term } = this.#core;
    const currentWork = this.#work?.term === term ? this.#work : undefined;
    if (currentWork === undefined) this.#sequence++;
    if (this.#workTerm !== term) this.#tolerateSilenceUntilMs = 0;
    this.#workTerm = term;
    const announcedAtMs = this.#clock.monotonicMs();
    this.#work = { term, announcedAtMs, blockedSinceMs: currentWork?.blockedSinceMs ?? announcedAtMs, lastIndex: 0 };
    this.#broadcast('running');
  }

  /** Keeps the announcement running until the returned function is called. */
  hold(): () => void {
    let isHeld = true;
    this.#holdCount++;
    return () => {
      if (isHeld) this.#holdCount--;
      isHeld = false;
    };
  }

  /**
   * Gives followers time to apply an entry that took this leader `durationMs`. They are only now starting to apply it.
   */
  onLongEntry(durationMs: number): void {
    this.#tolerateSilenceFor(
      Math.min(
        this.#electionTimeoutMs + followerSlowdownFactor * durationMs,
        announcementLifetimeTimeouts * this.#electionTimeoutMs,
      ),
    );
  }

  /**
   * Call it at the end of each turn, with the index of the last applied entry. Ends the announcement if the work is
   * done.
   */
  onTurnDone(appliedIndex: number): void {
    const work = this.#work;
    if (work === undefined) return;
    if (work.blockedSinceMs !== undefined) {
      // Responses that arrived while the event loop was blocked have not been read yet.
      const blockedMs = this.#clock.monotonicMs() - work.blockedSinceMs;
      if (this.#isBlockedUnderAnnouncement)
        this.#tolerateSilenceFor(this.#electionTimeoutMs + gracePeriodMs(blockedMs, this.#electionTimeoutMs));
      work.blockedSinceMs = undefined;
      work.lastIndex = this.#core.basicStatus().lastIndex;
    }
    if (this.#isLeaderOfWorkTerm && (this.#holdCount > 0 || appliedIndex < work.lastIndex)) return;
    this.#work = undefined;
    if (this.#isLeaderOfWorkTerm) this.#broadcast('ended');
  }

  /**
   * Renews a held announcement. Otherwise, resends the end of the last announcement, in case a full send queue dropped
   * it.
   */
  tick(): void {
    if (this.#holdCount > 0 && this.#core.role === Role.leader) this.announce();
    else if (this.#work === undefined && this.shouldTolerateSilence) this.#broadcast('ended');
  }

  #tolerateSilenceFor(durationMs: number): void {
    this.#tolerateSilenceUntilMs = Math.max(this.#tolerateSilenceUntilMs, this.#clock.monotonicMs() + durationMs);
  }

  #broadcast(workState: 'running' | 'ended'): void {
    const { id: from, term } = this.#core;
    const { voters, votersOutgoing, learners } = this.#core.status().confState;
    // An announcement is a heartbeat that carries its state in the otherwise unused rejection fields.
    const fields = { from, term, reject: workState === 'running', rejectHint: this.#sequence };
    for (const to of new Set([...voters, ...votersOutgoing, ...learners]))
      if (to !== from) this.#send(makeMessage(MessageType.heartbeat, to, fields));
  }
}
