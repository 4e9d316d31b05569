import type { DriverCluster } from './cluster.ts';
import type { Member } from './member.ts';
import type { DriverOperator } from './operator.ts';

/** Faults by which a cluster in memory loses half of its voters or more. */
export type LossFault = 'lost majority' | 'paused majority' | 'exodus';

/** How long the machine is overloaded during an exodus. Longer than a node waits for its removal. */
const overloadMs = 12_000;

/** Makes a cluster in memory lose its majority. Each method returns false if this is not possible now. */
export class Losses {
  readonly #cluster: DriverCluster;
  readonly #operator: DriverOperator;

  constructor(cluster: DriverCluster, operator: DriverOperator) {
    this.#cluster = cluster;
    this.#operator = operator;
  }

  /**
   * Kills half of the voters or more, within a moment. The operator starts them again under their names. The other members may be
   * paused, cut off or behind, and a change of the members may be in progress.
   */
  killMajority(): boolean {
    const { scheduler, settings, dead } = this.#cluster;
    const victims = this.#majority();
    const survivors = this.#cluster.staying().filter((member) => !victims.includes(member));
    const confState = this.#cluster.leader()?.status.confState;
    if (settings.isDurable || this.#operator.isReplacing || victims.length === 0 || confState === undefined)
      return false;
    // A survivor cannot prove the loss of members that it has never known, or that were removed long ago.
    const members = [...confState.voters, ...confState.learners];
    const knowsAll = ({ node }: Member): boolean => {
      const known = node?.replica.log.status().confState;
      return known !== undefined && [...known.voters, ...known.learners].every((id) => members.includes(id));
    };
    // The farewell of a member that has left may have been lost in a partition.
    const hasEnded = (id: number): boolean => dead.has(id) || this.#cluster.members.get(id)!.hasLeft;
    // A node that needs a snapshot loses its state if the sender ends during the transfer.
    const firstIndex = this.#cluster.leader()!.status.firstIndex;
    const hasLog = ({ id, node }: Member): boolean =>
      members.includes(id) && node?.replica.isMember === true && node.replica.log.status().lastIndex >= firstIndex;
    if (members.some(hasEnded) || !survivors.every(knowsAll) || !survivors.some(hasLog)) return false;
    // Often the victims first acknowledge writes that no survivor gets.
    const aloneMs = scheduler.chance(0.5) ? scheduler.between(100, 900) : 0;
    const idsOf = (some: readonly Member[]): number[] => some.map(({ id }) => id);
    if (aloneMs > 0) this.#cluster.connections.partition(idsOf(victims), idsOf(survivors));
    const deadBefore = dead.size;
    scheduler.after(aloneMs, () => {
      const isSame = this.#cluster.leader()?.status.confState === confState;
      if (!isSame || this.#operator.isReplacing || dead.size > deadBefore) return;
      for (const member of victims) {
        dead.add(member.id);
        scheduler.after(scheduler.between(0, 30), () => member.crash());
      }
    });
    return true;
  }

  /** Pauses half of the voters or more for so long that gossip reports them as failed. */
  pauseMajority(): boolean {
    const { scheduler, gossip } = this.#cluster;
    const victims = this.#majority();
    const durationMs = scheduler.between(2_000, 8_000);
    for (const { name, process } of victims) {
      process?.pause(durationMs);
      gossip.slander(name, durationMs);
    }
    return victims.length > 0;
  }

  /**
   * Stops half of the nodes at once, among them a majority of the voters, on a machine that is overloaded. Each node stops after
   * its time limit, whether it was removed or not.
   */
  exodus(): boolean {
    const { scheduler, settings } = this.#cluster;
    if (settings.isDurable || this.#operator.isReplacing || !this.#cluster.isWhole()) return false;
    const staying = this.#cluster.staying();
    const voters = this.#majority();
    const count = Math.min(staying.length - 1, Math.max(voters.length, Math.ceil(staying.length / 2)));
    const longestMs = scheduler.pick(settings.overloadPausesMs ?? [100, 400, 1_000, 2_000]);
    for (const member of staying) this.#starve(member, longestMs, scheduler.nowMs + overloadMs);
    const leaving = [...new Set([...voters, ...this.#shuffled(staying)])].slice(0, count);
    this.#cluster.watch(this.#operator.dismissAll(this.#shuffled(leaving)));
    return true;
  }

  /** The process runs only for moments, between pauses of up to `longestMs`. */
  #starve(member: Member, longestMs: number, untilMs: number): void {
    const { scheduler } = this.#cluster;
    if (scheduler.nowMs >= untilMs) return;
    const pauseMs = scheduler.between(0, longestMs);
    member.process?.pause(pauseMs);
    scheduler.after(pauseMs + scheduler.between(0.1, 1), () => this.#starve(member, longestMs, untilMs));
  }

  /** Half of the voters or more, at random. Empty without a leader. */
  #majority(): readonly Member[] {
    const { scheduler, members } = this.#cluster;
    const voters = this.#cluster.leader()?.status.confState.voters ?? [];
    const least = Math.ceil(voters.length / 2);
    const count = least + scheduler.below(voters.length - least + 1);
    return this.#shuffled(voters.map((id) => members.get(id)!)).slice(0, count);
  }

  #shuffled(members: readonly Member[]): readonly Member[] {
    const rest = [...members];
    return members.map(() => rest.splice(this.#cluster.scheduler.below(rest.length), 1)[0]!);
  }
}
