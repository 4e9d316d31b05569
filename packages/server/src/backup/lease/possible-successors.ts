/** In place of a Raft id: a node that is not known, so that only the object store can rule it out. */
export const unknownSuccessor = 0;

/** A member is reported as missing after this time, in milliseconds. It is well below its wait before a first probe. */
const missingMs = 2_000;
/** The gossip tags have space for this many ids. */
const maxReported = 3;

/** Another member of the leader's cluster. */
export interface Follower {
  readonly id: number;
  /** Its gossip address. */
  readonly address: string | undefined;
  /** Whether it follows this leader now, or has shut down. Both prove that it has not failed over. */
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

/** A member had a leader at `earliestMs`, and has had no known contact since `latestMs`. */
interface Contact {
  readonly earliestMs: number;
  readonly latestMs: number;
  isSilent: boolean;
}

/**
 * The members that could replace this cluster through the backup, and the last contact with each. A silent member stays
 * here, also after its removal, until it returns or the object store shows that it does not probe.
 *
 * This knowledge must outlive terms and processes, or each would begin a new lease beside the successor. So followers
 * copy it from their leader, and a node with a disk stores the ids.
 */
export class PossibleSuccessors {
  readonly #contacts = new Map<number, Contact>();

  get ids(): number[] {
    return [...this.#contacts.keys()];
  }

  /** Until this time, all of them had a leader. Infinite if there is none. */
  get contactMs(): number {
    return Math.min(...[...this.#contacts.values()].map(({ earliestMs }) => earliestMs));
  }

  /** The ids for the gossip tag. */
  missingAt(nowMs: number): number[] {
    const ids = [...this.#contacts].filter(([, { earliestMs }]) => nowMs - earliestMs >= missingMs).map(([id]) => id);
    return ids.length > maxReported ? [unknownSuccessor] : ids;
  }

  /** These members may have been without a leader for any time, unless this node knows better. */
  suspect(ids: readonly number[], nowMs: number): void {
    for (const id of ids) {
      const contact = this.#contacts.get(id) ?? { earliestMs: Number.NEGATIVE_INFINITY, latestMs: nowMs };
      this.#contacts.set(id, { ...contact, isSilent: true });
    }
  }

  /** On a follower. */
  follow({ missing, alive }: LeaderReport, nowMs: number): void {
    for (const id of this.ids) if (!missing.includes(id)) this.#contacts.delete(id);
    for (const id of alive) if (!missing.includes(id)) this.#meet(id, nowMs);
    this.suspect(missing, nowMs);
  }

  /** On the leader. A member whose last contact is before `crashedMs` would have probed by now if it were running. */
  lead(followers: readonly Follower[], nowMs: number, crashedMs: number): void {
    for (const [id, contact] of this.#contacts) {
      // A member that was removed while it answered has left.
      const hasLeft = !contact.isSilent && !followers.some((follower) => follower.id === id);
      if (hasLeft || contact.latestMs <= crashedMs) this.#contacts.delete(id);
      contact.isSilent = true;
    }
    for (const { id, isAccountedFor, mayFailOver } of followers) {
      if (!isAccountedFor) continue;
      if (mayFailOver) this.#meet(id, nowMs);
      else this.#contacts.delete(id);
    }
  }

  #meet(id: number, nowMs: number): void {
    this.#contacts.set(id, { earliestMs: nowMs, latestMs: nowMs, isSilent: false });
  }
}
