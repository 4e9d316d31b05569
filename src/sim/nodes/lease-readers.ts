import { type Change, LeaseView } from '#server/simulation';
import type { SimulatedNode } from '../platform/simulated-node.ts';
import type { Scheduler } from '../scheduler.ts';
import { Violation } from '../violation.ts';
import type { Member } from './member.ts';

export interface LeaseWorld {
  readonly scheduler: Scheduler;
  members(): Iterable<Member>;
  isOver(): boolean;
  counted(what: string): void;
  fail(violation: Violation): void;
}

/** Number of keys whose last writes are checked. */
const maxKeys = 16;

/**
 * Applications that read in their own threads, in bursts, so that voters gain and lose leases. Such a thread runs while its node is
 * paused. A client can see a write as soon as any node has applied it. From then on, each node with a lease must have applied it, or
 * refuse to read its key.
 */
export class LeaseReaders {
  readonly #world: LeaseWorld;
  /** The index of the last write of each key, on any node. The most recent key is last. */
  readonly #written = new Map<string, number>();
  readonly #views = new WeakMap<SimulatedNode, LeaseView>();

  constructor(world: LeaseWorld) {
    this.#world = world;
  }

  start(): void {
    const { scheduler, isOver } = this.#world;
    scheduler.after(scheduler.between(200, 3_000), () => {
      if (isOver()) return;
      this.readAt(scheduler.pick([...this.#world.members()]), scheduler.between(100, 2_000));
      this.start();
    });
  }

  /** Reads at a node from now on, for this time. */
  readAt(member: Member, ms: number): void {
    this.#read(member, this.#world.scheduler.nowMs + ms);
  }

  /** Call it for each change that the node `id` applies. */
  changed(id: number, { kind, key, index }: Change): void {
    if (kind !== 'set' && kind !== 'delete' && kind !== 'expired') return;
    const name = Buffer.from(key).toString('latin1');
    if (index <= (this.#written.get(name) ?? 0)) return;
    this.#written.delete(name);
    this.#written.set(name, index);
    if (this.#written.size > maxKeys) this.#written.delete(this.#written.keys().next().value!);
    for (const member of this.#world.members()) if (member.id !== id) this.#check(member, [[name, index]]);
  }

  /** The log is written anew after a lost majority. */
  forget(): void {
    this.#written.clear();
  }

  #read(member: Member, untilMs: number): void {
    const { scheduler, isOver, counted } = this.#world;
    if (scheduler.nowMs >= untilMs || isOver()) return;
    const { node, process } = member;
    if (!process?.isPaused) node?.replica.log.renewLease();
    if (this.#check(member, this.#written) && !node!.replica.log.isLeader)
      counted('read under the lease of a follower');
    scheduler.after(scheduler.between(20, 70), () => this.#read(member, untilMs));
  }

  /** Returns whether the node has a lease. */
  #check({ id, node }: Member, writes: Iterable<readonly [name: string, index: number]>): boolean {
    if (!node) return false;
    const { leaseTable, stateMachine } = node.replica;
    const view = this.#views.get(node) ?? new LeaseView(leaseTable.memory, node.clock, () => {});
    this.#views.set(node, view);
    if (!view.checkOpen()) return false;
    const find = view.guard(
      (key) => ({ expiresAtMs: stateMachine.store.peekMeta(key)?.expiresAtMs ?? 0 }),
      () => 0,
    );
    for (const [name, index] of writes) {
      const key = Buffer.from(name, 'latin1');
      if (stateMachine.appliedIndex >= index || find(key) === 'ask') continue;
      const what = `would read ${name} under its lease at index ${stateMachine.appliedIndex}, but it has changed at ${index}`;
      this.#world.fail(new Violation('lease', `node ${id} ${what}`));
    }
    return true;
  }
}
