import { voterLimit } from './cache-node.js';
import type { DriverCluster } from './cluster.js';
import type { Member } from './member.js';

/**
 * Keeps the desired number of nodes running. While it is restless, it also replaces healthy ones. It only starts and
 * stops nodes; the leader's membership loop must detect the changes.
 */
export class DriverOperator {
  isRestless = true;
  readonly #cluster: DriverCluster;
  #isReplacing = false;

  constructor(cluster: DriverCluster) {
    this.#cluster = cluster;
  }

  /** Whether a node is leaving. */
  get isReplacing(): boolean {
    return this.#isReplacing;
  }

  start(): void {
    const { scheduler } = this.#cluster;
    scheduler.after(scheduler.between(200, 600), () => {
      this.start();
      if (!this.#isReplacing) this.#cluster.watch(this.#poll());
    });
  }

  async #poll(): Promise<void> {
    const { scheduler, settings } = this.#cluster;
    const staying = this.#cluster.staying();
    if (staying.length < settings.size || this.#cluster.freeName() !== undefined) {
      this.#cluster.add().start(false);
      return;
    }
    const isTooMany = staying.length > settings.size;
    if (!isTooMany) {
      if (!this.isRestless || !scheduler.chance(this.#isLarge ? 0.5 : 0.06) || !this.#cluster.isWhole()) return;
      // Start the new node first, so that a small cluster never becomes too small.
      if (!this.#isLarge) this.#cluster.add().start(false);
      else await this.#shrink(staying);
      return;
    }
    if (!this.#cluster.isWhole()) return;
    await this.dismissAll([scheduler.pick(staying)]);
  }

  /** Stops these nodes at once. */
  async dismissAll(leaving: readonly Member[]): Promise<void> {
    this.#isReplacing = true;
    await Promise.all(leaving.map((member) => this.#dismiss(member)));
    this.#isReplacing = false;
  }

  /** Only some nodes of a large cluster vote. */
  get #isLarge(): boolean {
    return this.#cluster.settings.size > 2 * voterLimit;
  }

  /** Ends up to half of the nodes at once, like an autoscaler. New ones follow one after the other. */
  async #shrink(staying: readonly Member[]): Promise<void> {
    const { scheduler } = this.#cluster;
    const first = scheduler.below(staying.length);
    const count = 1 + scheduler.below(Math.ceil(staying.length / 2));
    await this.dismissAll([...staying, ...staying].slice(first, first + count));
  }

  /** Stops the node like SIGTERM does. It never returns. */
  async #dismiss(member: Member): Promise<void> {
    const { process, node } = member;
    const { scheduler, settings } = this.#cluster;
    if (process === undefined || node === undefined) return;
    this.#cluster.count('departure');
    this.#cluster.note(`node ${member.id} is asked to leave`);
    member.isLeaving = true;
    node.sendAway();
    // Of many nodes on disk, those that no leader has removed stay, because no majority may be left otherwise.
    const mayStay = settings.isDurable && this.#isLarge;
    const how = await new Promise<string>((resolve) => {
      process.onEnd(() => resolve('ended'));
      process.post(() => void (mayStay ? node.group.departure : node.group).leave().then(resolve));
    });
    this.#cluster.note(`node ${member.id} has left: ${how}`);
    if (how === 'unheard') this.#cluster.count('departure unheard');
    // Its process takes some time to end.
    do await this.#sleep(scheduler.between(100, 2_000));
    while (this.#isFarewellCutOff(member));
    if (!mayStay || how === 'left') member.leave();
  }

  /**
   * If many voters stop behind a partition, no other node can distinguish this from the partition itself. So they keep
   * running until the partition ends.
   */
  #isFarewellCutOff({ id, isUp }: Member): boolean {
    const { settings, connections } = this.#cluster;
    if (settings.isDurable || !this.#isLarge || !isUp || [...connections.cuts].length === 0) return false;
    return !this.#cluster.staying().some(({ isLeaving, node }) => !isLeaving && node?.group.leaveNotices.known.has(id));
  }

  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) => {
      this.#cluster.scheduler.after(ms, resolve);
    });
  }
}
