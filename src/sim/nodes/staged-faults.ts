import { utf8 } from '#base';
import { commands, runCommand } from '#server/simulation';
import type { DriverCluster } from './cluster.ts';
import type { Member } from './member.ts';
import { newAccounts } from './requests.ts';

/**
 * Faults with several steps. Random faults rarely cause such sequences, but they have occurred in practice. Some bugs
 * of `scripts/zoo` are only found by these.
 */
export type StagedFault = 'lag' | 'deaf transfer' | 'rebel' | 'usurper' | 'flicker' | 'comeback' | 'ahead';

export class StagedFaults {
  readonly #cluster: DriverCluster;
  readonly #isOver: () => boolean;
  /** A staged fault is in progress until this time. */
  #busyUntilMs = 0;

  constructor(cluster: DriverCluster, isOver: () => boolean) {
    this.#cluster = cluster;
    this.#isOver = isOver;
  }

  /** Returns false if the fault is not possible in the current state. */
  make(fault: StagedFault): boolean {
    const leader = this.#cluster.leader()?.member;
    if (leader === undefined) return false;
    switch (fault) {
      case 'lag':
        return this.#lag(leader);
      case 'deaf transfer':
        return this.#transferDeaf(leader);
      case 'rebel':
        return this.#rebel(leader);
      case 'usurper':
        return this.#usurper(leader);
      case 'flicker':
        return this.#flicker(4);
      case 'comeback':
        return this.#comeback(leader);
      case 'ahead':
        return this.#ahead(leader);
    }
  }

  /**
   * Delays the messages to the leader, and then loses its messages. The leader must not use the time at which a
   * response arrived for its lease.
   */
  #lag(leader: Member): boolean {
    const { scheduler, connections } = this.#cluster;
    const healMs = 2_000;
    if (!this.#begin(healMs)) return false;
    connections.lag(leader.id, scheduler.between(300, 450));
    this.#later(scheduler.between(300, 600), () => {
      connections.mutesNext = leader.id;
    });
    this.#later(healMs, () => connections.heal());
    return true;
  }

  /** The leader starts a transfer and receives nothing from that moment on. So it does not learn of the new leader. */
  #transferDeaf(leader: Member): boolean {
    const healMs = 2_000;
    if (!this.#begin(healMs)) return false;
    this.#cluster.connections.deafensNext = true;
    leader.node?.replica.log.node.transferLeadership().then(
      () => this.#cluster.count('transfer done'),
      () => {},
    );
    this.#later(healMs, () => this.#cluster.connections.heal());
    return true;
  }

  /**
   * With three nodes, one does not hear the leader any more, and requests the vote of the other one, which is restarted
   * repeatedly. Clients do not write, so all logs are equal.
   */
  #rebel(leader: Member): boolean {
    const { scheduler, connections, settings } = this.#cluster;
    const [rebel, other, ...more] = this.#others(leader).map((id) => this.#cluster.members.get(id)!);
    if (!settings.isDurable || !rebel?.isUp || !other?.isUp || more.length > 0) return false;
    const quietMs = 2_500;
    // Twice the duration, so that clients can write between two such faults.
    if (!this.#begin(2 * quietMs)) return false;
    this.#cluster.quietUntilMs = scheduler.nowMs + quietMs;
    this.#later(300, () => connections.partition([leader.id], [rebel.id]));
    for (let atMs = 700; atMs < quietMs; atMs += scheduler.between(30, 80))
      this.#later(atMs, () => {
        other.kill();
        this.#later(scheduler.between(1, 4), () => this.#cluster.restart(other));
      });
    this.#later(quietMs, () => connections.heal());
    return true;
  }

  /**
   * With three nodes, one gets a later term while it is cut off, and asks for votes again and again. The leader learns of this term
   * while the third node still renews its lease, and steps down. Clients do not write, so all logs are equal.
   */
  #usurper(leader: Member): boolean {
    const { scheduler, connections } = this.#cluster;
    const [usurper, ...rest] = this.#others(leader).map((id) => this.#cluster.members.get(id)!);
    const quietMs = 3_500;
    if (!usurper?.node || rest.length !== 1 || !this.#begin(2 * quietMs)) return false;
    this.#cluster.quietUntilMs = scheduler.nowMs + quietMs;
    this.#later(300, () => connections.partition([usurper.id], [leader.id, rest[0]!.id]));
    this.#later(400, () => usurper.node?.hearOfLaterTerm(rest[0]!.id));
    const backMs = scheduler.between(1_000, 2_500);
    const readers = scheduler.chance(0.5) ? this.#cluster.leaseReaders : undefined;
    // The third node has a read lease, and is cut off when the usurper returns. So it does not learn of the election.
    readers?.readAt(rest[0]!, backMs);
    this.#later(backMs, () => {
      connections.heal();
      if (readers) connections.partition([rest[0]!.id], [leader.id, usurper.id]);
    });
    this.#later(backMs + 500, () => connections.heal());
    return true;
  }

  /**
   * Several power failures in a row with slow disks. So a log ends with an incomplete write, and soon after with
   * another one.
   */
  #flicker(times: number): boolean {
    const { settings, scheduler, members } = this.#cluster;
    if (!settings.isDurable) return false;
    this.#cluster.maxSyncMs = 30;
    for (const member of members.values()) {
      if (!member.isUp) continue;
      member.crash();
      scheduler.after(scheduler.between(1, 30), () => this.#cluster.restart(member));
    }
    if (times > 0) this.#later(scheduler.between(300, 1_800), () => this.#flicker(times - 1));
    return true;
  }

  /**
   * A long update on the leader holds back the writes of the accounts. Meanwhile all nodes lose contact, and the same node can be
   * elected again. The writes then reach the log in a later term than the one in which they were accepted.
   */
  #comeback(leader: Member): boolean {
    const { scheduler, connections, members } = this.#cluster;
    const { node } = leader;
    const workMs = 4_000;
    if (!node || !this.#begin(workMs + 1_000)) return false;
    node.slowWorkUntil(node.clock.monotonicMs() + workMs);
    const send = async (...words: string[]): Promise<unknown> =>
      runCommand(commands.get(words[0]!)!, words.map(utf8), node.connect());
    // More than the `maxUnpreparedItems` of `long-writes.ts`.
    const numbers = Array.from({ length: 4_100 }, (_, at) => String(at));
    // The accounts have another type, so the update changes nothing.
    send('sadd', 'set', ...numbers)
      .then(() => send('sunionstore', 'union', 'set', ...newAccounts(1).keys))
      .catch(() => {});
    const ids = [...members.keys()];
    this.#later(scheduler.between(300, 800), () => {
      for (const [at, id] of ids.entries()) connections.partition([id], ids.slice(at + 1));
    });
    this.#later(scheduler.between(1_800, 2_200), () => {
      connections.heal();
      // Only the old leader reaches all others.
      const others = this.#others(leader);
      for (const [at, id] of others.entries()) connections.partition([id], others.slice(at + 1));
    });
    this.#later(workMs, () => connections.heal());
    return true;
  }

  /**
   * The log of one node hangs, so that its state and its snapshots get ahead of it. Sometimes a second log hangs too, which can
   * leave new entries with a minority. Then these nodes end, or all nodes lose power.
   */
  #ahead(leader: Member): boolean {
    const { scheduler, settings } = this.#cluster;
    const hangMs = scheduler.between(200, 2_500);
    if (!settings.isDurable || !this.#begin(hangMs + 1_000)) return false;
    const members = this.#cluster.staying();
    const slow = new Set([scheduler.chance(0.5) ? leader : scheduler.pick(members)]);
    if (scheduler.chance(0.3)) slow.add(scheduler.pick(members));
    for (const { ahead } of slow) ahead.logHangsUntilMs = scheduler.nowMs + hangMs;
    this.#later(scheduler.between(0.5, 1.1) * hangMs, () => {
      for (const member of scheduler.chance(0.3) ? members : slow) {
        if (!member.isUp) continue;
        if (scheduler.chance(0.8)) member.crash();
        else member.kill();
        scheduler.after(scheduler.between(1, 1_000), () => this.#cluster.restart(member));
      }
    });
    return true;
  }

  /** Returns false if another staged fault is in progress. */
  #begin(durationMs: number): boolean {
    const { nowMs } = this.#cluster.scheduler;
    if (nowMs < this.#busyUntilMs) return false;
    this.#busyUntilMs = nowMs + durationMs;
    return true;
  }

  #later(delayMs: number, run: () => void): void {
    this.#cluster.scheduler.after(delayMs, () => this.#isOver() || run());
  }

  #others({ id }: Member): number[] {
    return this.#cluster.staying().flatMap((member) => (member.id === id ? [] : member.id));
  }
}
