import type { ConfState, NodeId } from '#raft';
import type { Connections } from '../platform/connections.ts';
import { Violation } from '../violation.ts';
import type { Member } from './member.ts';

/** A member that could respond for this time must have done so, however slow its clock is, and must not be removed. */
const wellMs = 4_000;

/** Checks the members: all of them must be nodes of this cluster, and no responding member may be removed. */
export class MembersCheck {
  readonly #members: ReadonlyMap<NodeId, Member>;
  readonly #connections: Connections;
  #known: readonly NodeId[] = [];
  #lastIndex = 0;
  /** Number of changes. */
  count = 0;

  constructor(members: ReadonlyMap<NodeId, Member>, connections: Connections) {
    this.#members = members;
    this.#connections = connections;
  }

  /**
   * Called when node `at` has applied a change of the members, in the entry at `index` with `term`. Throws a
   * `Violation`.
   */
  changed(
    at: NodeId,
    { index, term }: { readonly index: number; readonly term: number | undefined },
    { voters, learners }: ConfState,
  ): void {
    if (index <= this.#lastIndex) return;
    this.#lastIndex = index;
    this.count++;
    const now = [...voters, ...learners];
    const stranger = now.find((id) => !this.#members.has(id));
    if (stranger !== undefined)
      throw new Violation('members', `node ${stranger} was made a member, and is none of this cluster`);
    const gone = this.#known.filter((id) => !now.includes(id));
    this.#known = now;
    const leader = this.#members.get(at)?.node?.replica.log.status();
    // A new leader may commit a change that an earlier one had proposed for a good reason.
    if (leader?.role !== 'leader' || leader.term !== term) return;
    for (const id of gone)
      if (this.#isWell(id, at)) throw new Violation('members', `node ${id} was taken out while it answered node ${at}`);
  }

  /** The changes after this index were lost with a majority. */
  rewind(index: number): void {
    if (index >= this.#lastIndex) return;
    this.#lastIndex = index;
    this.#known = [];
  }

  /** Whether this node has had no reason to be silent for some time, and node `at` could receive its messages. */
  #isWell(id: NodeId, at: NodeId): boolean {
    const [member, leader] = [this.#members.get(id), this.#members.get(at)];
    if (!member?.node || !leader?.node || member.isLeaving || member.hasLeft) return false;
    const calmMs = Math.min(
      member.uptimeMs,
      member.process?.awakeMs ?? 0,
      leader.process?.awakeMs ?? 0,
      this.#connections.calmMs(id, at),
    );
    return calmMs >= wellMs;
  }
}
