import { type Logger, utf8 } from '#base';
import type { SerfEvent } from './core/effects.ts';
import { sameEndpoint } from './core/members.ts';
import type { Endpoint } from './core/message.ts';
import { SerfError } from './errors.ts';
import { describeEndpoint } from './host.ts';
import type { QueryHandle } from './query.ts';
import { decodeConflictResponse } from './wire/internal.ts';
import { WireError } from './wire/msgpack.ts';

export interface ConflictReport {
  readonly name: string;
  /** Whether the contested name is this member's own. */
  readonly mine: boolean;
  /** The `host:port` of the member already known by this name. `other` is that of the second claimant. */
  readonly existing: string;
  readonly other: string;
  /** The tags of the other member. */
  readonly tags: ReadonlyMap<string, string>;
}

export interface ConflictVoteSetup {
  readonly query: (name: string, payload: Uint8Array) => QueryHandle;
  readonly endpoint: () => Endpoint;
  /** Whether this member has only just joined, and so was the second to claim the name. */
  readonly isNewcomer: () => boolean;
  /** Whether a member with this name responds at this address. */
  readonly isReachable: (to: Endpoint, name: string) => Promise<boolean>;
  /** Whether this member keeps its name, regardless of the vote. */
  readonly keepsName: (report: ConflictReport) => boolean;
  readonly report: (report: ConflictReport) => void;
  readonly onLost: (reason: SerfError) => void;
  readonly nowMs: () => number;
  readonly logger: Logger;
}

/** A known conflict is logged again after this time, in milliseconds. */
const relogIntervalMs = 300_000;
/** The maximum number of logged conflicts to remember. */
const maxLoggedConflicts = 64;
/**
 * How long all members may take to notice a dead member, in milliseconds. A member that restarted at a new address
 * keeps repeating the vote for this long, because the others still know its old address.
 */
const maxFailureDetectionMs = 60_000;

/**
 * Logs and reports name conflicts, and decides which of two live members keeps a name. Each asks the pool which address
 * it has for that name, and gives up if it does not win a majority and the other member responds at its address.
 *
 * If nobody votes, the newer member gives up. (A Serf agent always gives up in that case, so an intruder could stop a
 * single-member pool.) `keepsName` overrides the vote, for members that would lose more than their name.
 */
export class ConflictVote {
  readonly #setup: ConflictVoteSetup;
  /** When each conflict was last logged. */
  readonly #loggedAtMs = new Map<string, number>();
  #isVoting = false;

  constructor(setup: ConflictVoteSetup) {
    this.#setup = setup;
  }

  /** Logs and reports a conflict, and starts a vote if it concerns this member's name. */
  onConflict(event: Extract<SerfEvent, { type: 'conflict' }>): void {
    const { name, mine, tags } = event;
    const conflict = { name, mine, existing: describeEndpoint(event.existing), other: describeEndpoint(event.other) };
    if (this.#claimLogSlot(`${name} ${conflict.other}`))
      this.#setup.logger.warn(
        conflict,
        'member name seen at two addresses; either the member moved or two members share the name',
      );
    const report = { ...conflict, tags };
    this.#setup.report(report);
    if (!mine || this.#isVoting || this.#setup.keepsName(report)) return;
    this.#isVoting = true;
    this.#vote(report, event.other)
      .catch((error: Error) =>
        this.#setup.logger.error({ error: error.message }, 'failed to resolve the name conflict'),
      )
      .finally(() => {
        this.#isVoting = false;
      });
  }

  /**
   * Rate-limits logging: returns whether the conflict may be logged now, and if so, records that it was. If both
   * members stay, the conflict is reported again with every state exchange.
   */
  #claimLogSlot(conflictKey: string): boolean {
    const nowMs = this.#setup.nowMs();
    for (const [loggedKey, atMs] of this.#loggedAtMs)
      if (nowMs - atMs >= relogIntervalMs) this.#loggedAtMs.delete(loggedKey);
    if (this.#loggedAtMs.has(conflictKey) || this.#loggedAtMs.size >= maxLoggedConflicts) return false;
    this.#loggedAtMs.set(conflictKey, nowMs);
    return true;
  }

  /**
   * Repeats the vote until this member wins or must give up. A lost vote is not final while the other address is
   * unreachable, because it may belong to this member's dead predecessor.
   */
  async #vote(report: ConflictReport, other: Endpoint): Promise<void> {
    const { name } = report;
    const { keepsName, onLost, isReachable, nowMs } = this.#setup;
    const startedAtMs = nowMs();
    for (;;) {
      const lossReason = await this.#collectVotes(name);
      // Check `keepsName` again, because its result may have changed during the vote.
      if (lossReason === undefined || keepsName(report)) return;
      // Give up if the rival is alive, or if the pool has had time to notice a dead predecessor. Otherwise, vote again.
      // The loop needs no delay, because each vote takes a few seconds.
      if ((await isReachable(other, name)) || nowMs() - startedAtMs >= maxFailureDetectionMs)
        return onLost(new SerfError('conflict', lossReason));
    }
  }

  /** Returns why this member loses its name, or undefined if it keeps it. */
  async #collectVotes(name: string): Promise<string | undefined> {
    const { query, endpoint, logger } = this.#setup;
    const localEndpoint = endpoint();
    const isNewcomer = this.#setup.isNewcomer();
    let voteCount = 0;
    let votesInFavor = 0;
    for await (const item of query('_serf_conflict', utf8(name))) {
      if (item.type !== 'response') continue;
      try {
        const votedEndpoint = decodeConflictResponse(item.payload);
        voteCount++;
        if (votedEndpoint !== undefined && sameEndpoint(votedEndpoint, localEndpoint)) votesInFavor++;
      } catch (error) {
        if (!(error instanceof WireError)) throw error;
        logger.warn({ from: item.from, error: error.message }, 'failed to decode a name conflict vote');
      }
    }
    const hasWon = voteCount === 0 ? !isNewcomer : votesInFavor >= Math.floor(voteCount / 2) + 1;
    if (hasWon) {
      logger.info({ name, matching: votesInFavor, answers: voteCount }, 'won the name conflict vote; keeping the name');
      return undefined;
    }
    return `another live member is named ${name}, and only ${votesInFavor} of ${voteCount} members associate the name with this member's address`;
  }
}
