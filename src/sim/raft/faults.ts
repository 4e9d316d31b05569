import { goodNetwork } from '../network.ts';
import type { Cluster } from './cluster.ts';
import { goodDisk } from './cluster.ts';
import type { SimNode } from './node.ts';
import type { Operator } from './operator.ts';

/** The kinds of faults in a run. Each seed selects its own. */
export interface FaultPlan {
  readonly partitions: boolean;
  readonly crashes: boolean;
  readonly pauses: boolean;
  readonly clockSkew: boolean;
  readonly badNetwork: boolean;
  readonly badDisk: boolean;
  readonly transfers: boolean;
  readonly compactions: boolean;
  readonly membership: boolean;
  /** Mean time between two faults. */
  readonly intervalMs: number;
}

type Fault = () => void;

/** Causes faults at random times, and repairs all of them at the end. */
export class Faults {
  readonly #cluster: Cluster;
  readonly #operator: Operator;
  readonly #plan: FaultPlan;
  readonly #reuseIdentity: boolean;
  #isOver = false;
  readonly counts: Map<string, number> = new Map();

  constructor(cluster: Cluster, operator: Operator, plan: FaultPlan) {
    this.#cluster = cluster;
    this.#operator = operator;
    this.#plan = plan;
    this.#reuseIdentity = cluster.settings.mutation === 'reuse-identity';
  }

  start(): void {
    const { partitions, crashes, pauses, clockSkew, badNetwork, badDisk, transfers, compactions, membership } =
      this.#plan;
    const faults: [string, Fault][] = [['heal', () => this.#cluster.network.heal()]];
    if (partitions) {
      faults.push(['partition', () => this.#partition()], ['isolate', () => this.#isolate()]);
      faults.push(['flap', () => this.#flap(3)]);
      faults.push(
        ['isolate-leader', () => this.#isolate(this.#cluster.leader()?.node)],
        ['one-way', () => this.#oneWay()],
      );
    }
    if (crashes)
      faults.push(['crash', () => this.#crash()], ['crash-leader', () => this.#crash(this.#cluster.leader()?.node)]);
    if (crashes) faults.push(['kill', () => this.#kill()]);
    if (crashes) faults.push(['restart', () => this.#restartAll()]);
    if (pauses)
      faults.push(['pause', () => this.#pause()], ['pause-leader', () => this.#pause(this.#cluster.leader()?.node)]);
    if (partitions) faults.push(['late-answers', () => this.#holdAnswers()], ['comeback', () => this.#comeBack()]);
    if (partitions && compactions) faults.push(['doubt', () => this.#doubt()]);
    if (clockSkew) faults.push(['skew', () => this.#skew()]);
    if (badNetwork) faults.push(['network', () => this.#worsenNetwork()]);
    if (badDisk) faults.push(['disk', () => this.#worsenDisk()]);
    if (transfers) faults.push(['transfer', () => this.#transfer()], ['campaign', () => this.#campaign()]);
    if (partitions && compactions) faults.push(['strand', () => this.#strand()]);
    if (compactions) faults.push(['compact', () => this.#compact()], ['compact', () => this.#compact()]);
    this.#operator.isRestless = membership;
    this.#again(faults);
  }

  /** Repairs network, clocks and disks, and restarts all nodes that can restart. */
  heal(): void {
    this.#isOver = true;
    const cluster = this.#cluster;
    cluster.note('heal everything');
    this.#operator.isRestless = false;
    cluster.network.heal();
    cluster.network.quality = goodNetwork;
    cluster.late.share = 0;
    cluster.diskQuality = goodDisk;
    for (const node of cluster.nodes.values()) {
      node.clockRate = 1;
      node.resume();
    }
    this.#restartAll();
  }

  #again(faults: readonly [string, Fault][]): void {
    const { scheduler } = this.#cluster;
    scheduler.after(scheduler.between(0, 2 * this.#plan.intervalMs), () => {
      if (this.#isOver) return;
      const [name, fault] = scheduler.pick(faults);
      this.#cluster.note(`fault ${name}`);
      this.counts.set(name, (this.counts.get(name) ?? 0) + 1);
      fault();
      this.#again(faults);
    });
  }

  #anyUp(): SimNode | undefined {
    const { up, scheduler } = this.#cluster;
    return up.length > 0 ? scheduler.pick(up) : undefined;
  }

  #partition(): void {
    const { scheduler, nodes, network } = this.#cluster;
    const one: number[] = [];
    const other: number[] = [];
    for (const id of nodes.keys()) (scheduler.chance(0.5) ? one : other).push(id);
    network.partition(one, other);
  }

  #isolate(node: SimNode | undefined = this.#anyUp()): void {
    if (node === undefined) return;
    const others = [...this.#cluster.nodes.keys()].filter((id) => id !== node.id);
    this.#cluster.network.partition([node.id], others);
    if (node.isLeader && this.#cluster.scheduler.chance(0.5)) this.#lengthen(node);
  }

  /** Adds entries to the log of an isolated leader, so that it becomes longer than those of the other nodes. */
  #lengthen(node: SimNode): void {
    const { scheduler } = this.#cluster;
    for (let count = 1 + scheduler.below(40); count > 0; count--)
      node.tell((core) => void core.propose(new Uint8Array(0)));
  }

  /**
   * An isolated leader returns with a long conflicting log, and receives a snapshot of the index where that begins.
   * (Pitfall 17)
   */
  #strand(): void {
    const { scheduler, network, up } = this.#cluster;
    const node = this.#cluster.leader()?.node;
    if (node === undefined) return;
    this.#isolate(node);
    this.#lengthen(node);
    scheduler.after(scheduler.between(200, 800), () => {
      for (const other of up) if (other !== node) other.compact(0);
      network.heal();
    });
  }

  #holdAnswers(): void {
    const { scheduler, late } = this.#cluster;
    late.share = scheduler.chance(0.8) ? scheduler.between(0.05, 0.5) : 0;
  }

  /**
   * Isolates a leader with a minority, where its log grows. The entries are replaced before it becomes leader again.
   * Then the acknowledgements of its old messages arrive.
   */
  #comeBack(): void {
    const { scheduler, nodes, network, late } = this.#cluster;
    const found = this.#cluster.leader();
    if (found === undefined) return;
    const { node, status } = found;
    const followers = status.confState.voters.filter((id) => id !== node.id);
    const few = followers.slice(0, Math.max(0, Math.ceil((followers.length + 1) / 2) - 2));
    const near = [node.id, ...few];
    late.share = 0.5;
    network.partition(
      near,
      [...nodes.keys()].filter((id) => !near.includes(id)),
    );
    this.#lengthen(node);
    scheduler.after(scheduler.between(300, 900), () => {
      if (this.#isOver) return;
      network.heal();
      this.#giveBack(node.id, 8);
    });
  }

  /** Transfers leadership to `id`. This can take several attempts. */
  #giveBack(id: number, times: number): void {
    const { scheduler } = this.#cluster;
    if (this.#isOver || times === 0) return;
    const leader = this.#cluster.leader()?.node;
    if (leader?.id === id) return;
    leader?.tell((core) => core.transferLeader(id));
    scheduler.after(scheduler.between(20, 80), () => this.#giveBack(id, times - 1));
  }

  /**
   * Breaks the connection from a follower to the leader. Messages still arrive at the follower, but no responses
   * return, so the leader underestimates its progress. The log is compacted meanwhile, so that the leader sends a
   * snapshot.
   */
  #doubt(): void {
    const { scheduler, network } = this.#cluster;
    const found = this.#cluster.leader();
    if (found === undefined) return;
    const { node, status } = found;
    const followers = status.confState.voters.filter((id) => id !== node.id);
    if (followers.length < 2) return;
    const follower = scheduler.pick(followers);
    network.cut(follower, node.id);
    const propose = (core: Parameters<Parameters<SimNode['tell']>[0]>[0]): void => void core.propose(new Uint8Array(0));
    for (let at = 0; at < 20; at++) scheduler.after(scheduler.between(0, 40), () => node.tell(propose));
    scheduler.after(scheduler.between(5, 40), () => {
      node.compact(0);
      node.tell((core) => core.reportUnreachable(follower));
      node.tell(propose);
    });
    scheduler.after(scheduler.between(60, 200), () => this.#isOver || network.heal());
  }

  /** Cuts all links of a node in one direction, or a single link. */
  #oneWay(): void {
    const { scheduler, network, nodes } = this.#cluster;
    const node = this.#anyUp();
    if (node === undefined) return;
    const others = [...nodes.keys()].filter((id) => id !== node.id);
    const cut = scheduler.chance(0.3) && others.length > 0 ? [scheduler.pick(others)] : others;
    const isDeaf = scheduler.chance(0.5);
    for (const other of cut) {
      if (isDeaf) network.cut(other, node.id);
      else network.cut(node.id, other);
    }
  }

  #crash(node: SimNode | undefined = this.#anyUp()): void {
    if (node === undefined) return;
    const { settings, scheduler } = this.#cluster;
    if (!settings.isDurable && !this.#reuseIdentity) {
      // A cluster in memory survives the loss of a minority, if it is complete again before the next crash.
      if (!this.#operator.isWhole() || (this.#cluster.leader()?.status.confState.voters.length ?? 0) < 3) return;
      node.crash();
      this.#operator.markDead(node.id);
      return;
    }
    node.crash();
    if (scheduler.chance(0.8)) scheduler.after(scheduler.between(10, 400), () => this.#restart(node));
  }

  /** Ends a process. Its machine continues to run, and can lose power later. */
  #kill(): void {
    const node = this.#anyUp();
    const { settings, scheduler } = this.#cluster;
    if (node === undefined || !settings.isDurable) return;
    node.kill();
    scheduler.after(scheduler.between(1, 60), () => {
      this.#restart(node);
      if (scheduler.chance(0.5)) scheduler.after(scheduler.between(0, 30), () => this.#isOver || this.#crash(node));
    });
  }

  /** Cuts and repairs the links of a leader repeatedly. */
  #flap(times: number): void {
    if (this.#isOver || times === 0) return;
    const { scheduler, network } = this.#cluster;
    this.#isolate(this.#cluster.leader()?.node);
    scheduler.after(scheduler.between(50, 250), () => {
      network.heal();
      scheduler.after(scheduler.between(5, 80), () => this.#flap(times - 1));
    });
  }

  #restart(node: SimNode): void {
    if (!node.isUp && this.#cluster.nodes.get(node.id) === node) node.start();
  }

  #restartAll(): void {
    if (!this.#cluster.settings.isDurable && !this.#reuseIdentity) return;
    for (const node of this.#cluster.nodes.values()) this.#restart(node);
  }

  #pause(node: SimNode | undefined = this.#anyUp()): void {
    node?.pause(this.#cluster.scheduler.between(10, 600));
    // A node that receives a read during the pause answers it afterwards. It may have been deposed by then.
    if (node?.isLeader) this.#cluster.onElected();
  }

  #skew(): void {
    const node = this.#anyUp();
    if (node !== undefined) node.clockRate = this.#cluster.scheduler.between(0.4, 2.5);
  }

  #worsenNetwork(): void {
    const { scheduler, network } = this.#cluster;
    network.quality = {
      loss: scheduler.chance(0.5) ? scheduler.between(0, 0.3) : 0,
      duplication: scheduler.chance(0.5) ? scheduler.between(0, 0.3) : 0,
      minDelayMs: 0.5,
      maxDelayMs: scheduler.between(1, 60),
      stragglers: scheduler.chance(0.5) ? scheduler.between(0, 0.1) : 0,
    };
  }

  #worsenDisk(): void {
    const { scheduler } = this.#cluster;
    this.#cluster.diskQuality = {
      minSyncMs: 0.2,
      maxSyncMs: scheduler.between(1, 40),
      stalls: scheduler.between(0, 0.1),
    };
  }

  #transfer(): void {
    const found = this.#cluster.leader();
    if (found === undefined) return;
    const to = this.#cluster.scheduler.pick(found.status.confState.voters);
    this.#cluster.note(`transfer ${found.node.id} to ${to}`);
    found.node.tell((core) => core.transferLeader(to));
  }

  #campaign(): void {
    this.#anyUp()?.tell((core) => core.campaign());
  }

  #compact(): void {
    const { scheduler } = this.#cluster;
    this.#anyUp()?.compact(scheduler.below(20));
  }
}
