import { equalBytes } from '#base';
import { sameEndpoint } from './core/members.ts';
import type { Alive, Endpoint, NodeRow, Tags } from './core/message.ts';
import type { SerfCore } from './core/serf.ts';
import { describeEndpoint } from './host.ts';
import { decodeTags } from './wire/codec.ts';

/** A member as another node lists it. */
export interface ListedMember {
  readonly name: string;
  readonly tags: Tags;
}

/** The application's rule for telling its own pool from other pools that have the same label and key. */
export interface PoolRule {
  /** Whether the name and tags alone prove that a member belongs to this pool. */
  isOwnMember(member: ListedMember): boolean;
  /**
   * Whether to merge with the node at `address`, even though none of the `members` that it lists is known to belong to
   * this pool.
   */
  mayAdopt(address: string, members: readonly ListedMember[]): boolean;
}

/** Limits the connections that unverified announcements can open. */
const maxConcurrentChecks = 64;

/**
 * Prevents accidental merges. After a member has stopped, a process of another pool can get its address. That process
 * then receives our gossip and reconnection attempts, and either would merge the two pools.
 */
export class PoolGuard {
  readonly #core: SerfCore;
  readonly #rule: PoolRule;
  readonly #checkAndMerge: (to: Endpoint) => Promise<void>;
  readonly #addressesBeingChecked = new Set<string>();

  /** `checkAndMerge` exchanges state with a node if `acceptsMemberList` approves. It must not reject. */
  constructor(core: SerfCore, rule: PoolRule, checkAndMerge: (to: Endpoint) => Promise<void>) {
    this.#core = core;
    this.#rule = rule;
    this.#checkAndMerge = checkAndMerge;
  }

  /** Whether the node that has sent this member list belongs to this pool. */
  acceptsMemberList(from: Endpoint, rows: readonly NodeRow[]): boolean {
    const members = rows.map(({ name, meta }) => ({ name, tags: decodeTags(meta) }));
    return (
      members.some((member) => this.#rule.isOwnMember(member)) || this.#rule.mayAdopt(describeEndpoint(from), members)
    );
  }

  /**
   * Marks the members at an endpoint as failed, after a node from another pool was found there. If that node has our
   * member's name, it would otherwise respond to probes indefinitely.
   */
  failMembersAt(nowMs: number, endpoint: Endpoint): void {
    const selfName = this.#core.self.name;
    for (const row of this.#core.localState(/* isJoin */ false).nodes)
      if (row.name !== selfName && sameEndpoint(row, endpoint))
        this.#core.step(nowMs, endpoint, {
          type: 'dead',
          node: row.name,
          incarnation: row.incarnation,
          from: selfName,
        });
  }

  /**
   * Returns whether to process a gossiped alive claim. If the member is not known to belong to this pool, returns false
   * and starts a background check that contacts the member directly.
   */
  screenClaim(claim: Alive): boolean {
    const record = this.#core.record(claim.node);
    // A known member with unchanged tags has already been accepted.
    if (record !== undefined && equalBytes(record.meta, claim.meta)) return true;
    // A claim with this member's address and name may come from its earlier run, and the core must see it to refute it.
    if (sameEndpoint(claim, this.#core.endpoint)) return claim.node === this.#core.self.name;
    if (this.#rule.isOwnMember({ name: claim.node, tags: decodeTags(claim.meta) })) return true;
    const address = describeEndpoint(claim);
    if (!this.#addressesBeingChecked.has(address) && this.#addressesBeingChecked.size < maxConcurrentChecks) {
      this.#addressesBeingChecked.add(address);
      void this.#checkAndMerge(claim).then(() => this.#addressesBeingChecked.delete(address));
    }
    return false;
  }
}
