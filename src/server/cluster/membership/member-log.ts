import type { Logger } from '#base';
import type { GossipNode } from './lost-nodes.ts';

/** Logs one line when gossip reports that a node of this cluster has failed, and one when that node returns. */
export class MemberLog {
  readonly #logger: Pick<Logger, 'info' | 'warn'>;
  #failedNames = new Set<string>();

  constructor(logger: Pick<Logger, 'info' | 'warn'>) {
    this.#logger = logger;
  }

  /**
   * Call this after each gossip event. `nodes` are the nodes of this cluster, and `poolNames` also include the nodes
   * that have no cluster, as a restarted in-memory node does at first.
   */
  observe(nodes: readonly Pick<GossipNode, 'name' | 'status'>[], poolNames: readonly string[]): void {
    this.#failedNames = new Set(poolNames.filter((name) => this.#failedNames.has(name)));
    for (const { name, status } of nodes) {
      if (status === 'alive' && this.#failedNames.delete(name)) this.#logger.info({ name }, `${name} is back`);
      if (status !== 'failed' || this.#failedNames.has(name)) continue;
      this.#failedNames.add(name);
      this.#logger.warn({ name }, `${name} has failed: it has stopped, or no member can reach it`);
    }
  }
}
