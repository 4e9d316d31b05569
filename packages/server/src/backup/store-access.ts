import { isFull } from '@dcache/backup';
import type { PoolMember } from '../members/founder-vote.js';
import { memberTags } from '../members/member-tags.js';
import type { BackupContext } from './backup-context.js';
import type { LeaseState } from './writer-lease.js';

type Basis = Omit<BackupContext, 'settings' | 'hooks' | 'machine'>;

/**
 * Moves the leadership away from a node that alone has lost the object store. The members tell each other by gossip:
 *
 *   failing    the leader cannot use the object store
 *   expired    its lease has expired too, so its followers must not serve either
 *   reachable  a follower has seen one of the two, and has tested its own access
 *
 * Without that test, an outage of the object store would pass the leadership round, and reset the backup lag each time.
 */
export class StoreAccess {
  readonly #basis: Basis;
  readonly #isSealed: () => boolean;
  /** The last time at which this node was no leader, or had no failed task. */
  #healthyMs: number;
  /** The number of answered polls, and when it last grew. A request that hangs causes no error for a long time. */
  #answered: { readonly polls: number; readonly atMs: number };

  constructor(basis: Basis, isSealed: () => boolean) {
    this.#basis = basis;
    this.#isSealed = isSealed;
    this.#healthyMs = basis.clock.monotonicMs();
    this.#answered = { polls: 0, atMs: this.#healthyMs };
  }

  start(): void {
    const { tasks, timing, node } = this.#basis;
    const intervalMs = (): number => timing.pollMs;
    void tasks.repeat('access', intervalMs, () => (node.leaderTerm() === undefined ? this.#follow() : this.#lead()));
  }

  /** The lease of the leader. Unless it is valid, a standby may have replaced this cluster without its knowledge. */
  get leaseState(): LeaseState {
    const { node, lease } = this.#basis;
    return node.leaderTerm() === undefined && this.#leaderTag === 'expired' ? 'expired' : lease.state;
  }

  get #leaderTag(): string | undefined {
    const { group, localNode, node } = this.#basis;
    const leader = localNode.membersOf(node.cluster()).find((member) => raftIdOf(member) === group.log.leader());
    return leader?.tags.get(memberTags.store);
  }

  async #lead(): Promise<void> {
    const { group, localNode, node, chain, lease, tasks, timing, clock, logger } = this.#basis;
    const nowMs = clock.monotonicMs();
    // A full bucket is full for all members.
    const errors = [tasks.errors.get('upload'), tasks.errors.get('handover')];
    if (!errors.some((error) => error && !isFull(error))) this.#healthyMs = nowMs;
    // No poll runs during the last upload of a handover.
    if (chain.polls !== this.#answered.polls || this.#isSealed()) this.#answered = { polls: chain.polls, atMs: nowMs };
    const isFailing = nowMs - Math.min(this.#healthyMs, this.#answered.atMs) >= timing.stepDownMs;
    localNode.setStoreAccess(lease.hasExpired ? 'expired' : isFailing ? 'failing' : undefined);
    if (!isFailing) return;
    const { voters } = group.log.status().confState;
    const able = localNode.membersOf(node.cluster()).filter(({ tags }) => tags.get(memberTags.store) === 'reachable');
    const successor =
      able.find((member) => voters.includes(raftIdOf(member))) ?? able.find(({ tags }) => !tags.has(memberTags.vote));
    if (successor && (await group.departure.transferTo(raftIdOf(successor))))
      logger.warn({}, `this node cannot use ${chain.archive.url}, so it has made ${successor.name} the leader`);
  }

  async #follow(): Promise<void> {
    const { group, localNode, chain, clock } = this.#basis;
    const isAsked = group.requests.state === 'open' && (this.#leaderTag === 'failing' || this.#leaderTag === 'expired');
    const canLead = isAsked && (await this.#testAccess().catch(() => false));
    localNode.setStoreAccess(canLead ? 'reachable' : undefined);
    this.#healthyMs = clock.monotonicMs();
    this.#answered = { polls: chain.polls, atMs: this.#healthyMs };
  }

  /** Also uploads what the leader cannot. */
  async #testAccess(): Promise<boolean> {
    const { chain, uploader, node } = this.#basis;
    await chain.read();
    // As the leader, this node will put its replaced cluster into standby.
    if (chain.head?.cluster === node.cluster() && !this.#isSealed()) await uploader.upload();
    await chain.archive.testWrite();
    return true;
  }
}

const raftIdOf = ({ tags }: PoolMember): number => Number(tags.get(memberTags.raftId));
