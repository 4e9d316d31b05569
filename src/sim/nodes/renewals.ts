import type { NodeId } from '#raft';
import { renewalRevisionStep } from '#server/simulation';
import { Violation } from '../violation.ts';
import type { Member } from './member.ts';

/**
 * Checks how a cluster in memory continues without a majority: only voters that are gone for good are excluded, and the cluster
 * begins again only after such an election.
 */
export class Renewals {
  readonly #members: ReadonlyMap<NodeId, Member>;
  readonly #isGone: (member: Member) => boolean;
  #mayRenew = false;
  /** How often the cluster has begun again. */
  count = 0;

  constructor(members: ReadonlyMap<NodeId, Member>, isGone: (member: Member) => boolean) {
    this.#members = members;
    this.#isGone = isGone;
  }

  /** A node was elected without these voters. Throws a `Violation` if one of them can still vote. */
  elected(leader: NodeId, forsaken: ReadonlySet<NodeId>): void {
    this.#mayRenew = true;
    for (const id of forsaken)
      if (!this.#isGone(this.#members.get(id)!))
        throw new Violation('members', `node ${leader} leads without node ${id}, which still has its log`);
  }

  /** A node has replaced all entries at this revision. Returns whether it is the first one of a new beginning. */
  replaced(node: NodeId, revision: number): boolean {
    if (Math.floor(revision / renewalRevisionStep) <= this.count) return false;
    if (!this.#mayRenew) throw new Violation('members', `node ${node} begins again although no majority was lost`);
    this.#mayRenew = false;
    this.count++;
    return true;
  }
}
