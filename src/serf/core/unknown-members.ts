import type { SwimContext } from './context.ts';
import type { Ping } from './message.ts';
import type { Timer } from './timers.ts';

/**
 * Contacts unknown members that ping this one. This happens after a quick restart without a join: this member responds
 * to their probes, so they never notice the restart. It would otherwise know no members until the next push/pull, which
 * can take half a minute or more.
 *
 * If the unknown member has only just joined, gossip about it will arrive soon, so wait for that first. Only one member
 * is contacted at a time, because it knows all the others. This also limits the cost of forged pings to one push/pull
 * for each `probeTimeoutMs`.
 */
export class UnknownMembers {
  readonly #context: SwimContext;
  #timer: Timer | undefined;

  constructor(context: SwimContext) {
    this.#context = context;
  }

  stop(): void {
    this.#context.timers.cancel(this.#timer);
  }

  /** Schedules a state exchange with the sender if it is unknown. Call it for each received ping. */
  onPing({ node, source, sourceNode }: Ping): void {
    const { table, timers, timing, nowMs, effects } = this.#context;
    // Consider only a ping that addresses this member by name and identifies its sender.
    if (this.#timer !== undefined || node === '' || source === undefined || !sourceNode) return;
    const isUnknown = (): boolean => table.get(sourceNode) === undefined && table.size < timing.maxMembers;
    if (!isUnknown()) return;
    this.#timer = timers.at(nowMs + timing.probeTimeoutMs, () => {
      this.#timer = undefined;
      if (isUnknown()) effects.pushPull({ to: source, node: sourceNode, join: true });
    });
  }
}
