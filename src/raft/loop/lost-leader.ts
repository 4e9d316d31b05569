import { type NodeId, noNode, Role } from '../core/message.ts';
import type { RawNode } from '../core/raw-node.ts';
import { successionTurn } from '../members/succession.ts';
import type { ResolvedOptions } from '../options.ts';

/**
 * Remembers a leader that is presumed lost: its connection broke, it was silent for too long, or it requested a vote
 * after its last message as leader. Its followers then campaign one at a time, instead of after random timeouts.
 */
export class LostLeader {
  readonly #core: RawNode;
  readonly #options: Pick<ResolvedOptions<unknown>, 'storage' | 'transport'>;
  #id: NodeId = noNode;
  /** The term of the lost leader. */
  #term = 0;
  /** Number of ticks since the vote promise to the lost leader expired. */
  #ticks = 0;

  constructor(core: RawNode, options: Pick<ResolvedOptions<unknown>, 'storage' | 'transport'>) {
    this.#core = core;
    this.#options = options;
  }

  get isLost(): boolean {
    return this.#id !== noNode;
  }

  /** Marks the current leader as lost. Returns false if it already was. */
  mark(): boolean {
    // Every message to a lost leader fails. Do not restart the succession order on each failure.
    if (this.#id === this.#core.leader) return false;
    this.#id = this.#core.leader;
    this.#term = this.#core.term;
    this.#ticks = 0;
    return true;
  }

  /** Call when a leader has been heard from. */
  clear(): void {
    this.#id = noNode;
  }

  /**
   * Advances the succession, and starts a campaign if this node is next. `isPromised` says whether this node still
   * withholds its vote. Returns whether the succession is in progress. If so, the caller must suspend the random election
   * timeout, so that nodes do not compete.
   */
  tick(isPromised: boolean): boolean {
    const core = this.#core;
    const { storage, transport } = this.#options;
    if (!this.isLost || core.role === Role.leader) return false;
    const { voters } = core.status().confState;
    if (isPromised) {
      // Followers may not be connected to each other yet. An empty batch makes the transport connect them in time.
      for (const voter of voters) if (voter !== core.id && voter !== this.#id) transport.send(voter, []);
      return false;
    }
    // A new term means that an election is running. Further turns would interrupt it if a link or disk is slow.
    if (core.term !== this.#term) {
      if (this.#mustResolveSplit(voters)) core.campaign();
      return false;
    }
    const action = successionTurn({ id: core.id, lost: this.#id, voters }, this.#ticks++);
    // A node with a full disk lets the others try first, as after any election timeout.
    if (action === 'stand' && !storage.isFull) core.campaign();
    return action !== 'over';
  }

  /**
   * Whether this candidate cannot win without the lost leader, and should campaign again. Only the first successor
   * does, because two would split the vote again.
   */
  #mustResolveSplit(voters: readonly NodeId[]): boolean {
    const { id, role, rejectedVotes } = this.#core;
    const isFirst = voters.every((voter) => voter >= id || voter === this.#id);
    const isSplit = rejectedVotes > 0 && voters.length - 1 - rejectedVotes <= voters.length / 2;
    return role === Role.candidate && isFirst && isSplit;
  }
}
