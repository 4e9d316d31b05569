import type { DriverCluster } from './cluster.ts';
import { voterLimit } from './layout.ts';
import type { Member } from './member.ts';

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

  /** Stops the node like SIGTERM does. */
  async #dismiss(member: Member): Promise<void> {
    const { process, node } = member;
    if (process === undefined || node === undefined) return;
    this.#cluster.count('departure');
    this.#cluster.note(`node ${member.id} is asked to leave`);
    // If many voters stop behind a partition, no other node can distinguish this from the partition itself.
    const { settings, connections, scheduler } = this.#cluster;
    const keepConnected = (): void => {
      if (process.isEnded) return;
      connections.heal();
      scheduler.after(250, keepConnected);
    };
    if (this.#isLarge && !settings.isDurable) keepConnected();
    const how = await member.stop();
    if (how === 'unheard') this.#cluster.count('departure unheard');
    // Of many nodes on disk, those that no leader has removed return, because no majority may be left otherwise.
    if (settings.isDurable && this.#isLarge && how !== 'left') this.#cluster.restart(member);
    else member.leave();
  }
}
