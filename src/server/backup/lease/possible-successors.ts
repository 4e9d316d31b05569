/** A placeholder Raft ID for an unidentified successor, which only the object store can rule out. */
export const unknownSuccessor = 0;

/**
 * A member is reported as missing after this time, which is well before it would store its first probe. A probe is an
 * object that a member stores in the object store before it fails over, to test whether the backup's writer is alive.
 */
const missingAfterMs = 2_000;
/** The gossip tags have space for this many IDs. */
const maxReportedIds = 3;

/** Another member of the leader's cluster. */
export interface Follower {
  readonly id: number;
  /** Its gossip address. */
  readonly address: string | undefined;
  /** Whether the member is following this leader or has shut down. Either proves that it has not failed over. */
  readonly isAccountedFor: boolean;
  /** Whether it would fail over by itself if it lost this leader. */
  readonly mayFailOver: boolean;
}

/** What a follower knows of the other members. Those in neither list cannot fail over, or have been ruled out. */
export interface LeaderReport {
  /** The members that the leader reports as missing. */
  readonly missing: readonly number[];
  /** The members that could fail over and are alive in gossip, including the leader. */
  readonly alive: readonly number[];
}

/**
 * Bounds on the last contact: the member had a leader at `earliestMs`, and has not been heard from since `latestMs`.
 */
interface Contact {
  readonly earliestMs: number;
  readonly latestMs: number;
  /** Whether the member was unaccounted for at the last update. */
  isSilent: boolean;
}

/**
 * Tracks the members that could replace this cluster through the backup, and the last contact with each. A silent
 * member remains listed, even after its removal, until it returns or the object store shows that it is not probing.
 *
 * The list must survive elections and restarts. Otherwise, a new leader could start a new lease while a successor is
 * serving. Followers therefore copy the list from the leader, and durable nodes store the IDs on disk.
 */
export class PossibleSuccessors {
  readonly #contacts = new Map<number, Contact>();

  get ids(): number[] {
    return [...this.#contacts.keys()];
  }

  /** The latest time at which all listed members are known to have had a leader. Infinite if the list is empty. */
  get oldestContactAtMs(): number {
    return Math.min(...[...this.#contacts.values()].map(({ earliestMs }) => earliestMs));
  }

  /** Returns the IDs to publish in the `missing` gossip tag, or only `unknownSuccessor` if they do not fit. */
  missingAt(nowMs: number): number[] {
    const ids = [...this.#contacts]
      .filter(([, { earliestMs }]) => nowMs - earliestMs >= missingAfterMs)
      .map(([id]) => id);
    return ids.length > maxReportedIds ? [unknownSuccessor] : ids;
  }

  /** Marks members as silent. Without a recorded contact, they may have been leaderless for arbitrarily long. */
  markSilent(ids: readonly number[], nowMs: number): void {
    for (const id of ids) {
      const contact = this.#contacts.get(id) ?? { earliestMs: Number.NEGATIVE_INFINITY, latestMs: nowMs };
      this.#contacts.set(id, { ...contact, isSilent: true });
    }
  }

  /** Updates the list on a follower from the leader's report. */
  updateAsFollower({ missing, alive }: LeaderReport, nowMs: number): void {
    for (const id of this.ids) if (!missing.includes(id)) this.#contacts.delete(id);
    for (const id of alive) if (!missing.includes(id)) this.#recordContact(id, nowMs);
    this.markSilent(missing, nowMs);
  }

  /**
   * Updates the list on the leader. A member that has been silent since `crashCutoffMs` is dropped, because it would
   * have sent a probe by now if it were running.
   */
  updateAsLeader(followers: readonly Follower[], nowMs: number, crashCutoffMs: number): void {
    for (const [id, contact] of this.#contacts) {
      // A member that was removed while still responsive has left gracefully.
      const hasLeft = !contact.isSilent && !followers.some((follower) => follower.id === id);
      if (hasLeft || contact.latestMs <= crashCutoffMs) this.#contacts.delete(id);
      // The next loop resets this for the members that are accounted for.
      contact.isSilent = true;
    }
    for (const { id, isAccountedFor, mayFailOver } of followers) {
      if (!isAccountedFor) continue;
      if (mayFailOver) this.#recordContact(id, nowMs);
      else this.#contacts.delete(id);
    }
  }

  #recordContact(id: number, nowMs: number): void {
    this.#contacts.set(id, { earliestMs: nowMs, latestMs: nowMs, isSilent: false });
  }
}
