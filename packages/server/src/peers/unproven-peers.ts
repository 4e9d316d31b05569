import type { Clock, Logger } from '@dcache/base';
import { RepeatFilter } from '../security/repeat-filter.js';

export interface UnprovenPeersOptions {
  /** The Raft ids of the other members; undefined while this node is not a member itself. */
  readonly otherMembers: () => readonly number[] | undefined;
  /** Whether a node proved itself when it connected last. */
  readonly hasProved: (id: number) => boolean;
  /** Whether this node founded its cluster in this run, or another member requires proofs already. */
  readonly isRequiredElsewhere: () => boolean;
  /** Called once, when proofs are required from now on. */
  readonly onRequired: () => void;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** How often the members are checked, in milliseconds. */
const pollIntervalMs = 30_000;

/**
 * Decides whether a node without a proof may be a peer, if the nodes have tokens but no Serf key. Such nodes are
 * accepted only while tokens are given to a running cluster, node by node. As soon as all members have proved
 * themselves, proofs are required until this process ends. A new cluster requires them from the start. (docs/design/protocols.md#peers-prove-a-token)
 */
export class UnprovenPeers {
  readonly #options: UnprovenPeersOptions;
  readonly #repeats: RepeatFilter;
  readonly #stopPolling: () => void;
  #isRequired = false;

  constructor(options: UnprovenPeersOptions) {
    this.#options = options;
    this.#repeats = new RepeatFilter(options.clock);
    this.#stopPolling = options.clock.every(pollIntervalMs, () => this.poll());
  }

  get isRequired(): boolean {
    if (!this.#isRequired && this.#options.isRequiredElsewhere()) this.#require();
    return this.#isRequired;
  }

  /** Call it when a node has proved itself: it may have been the last one. */
  poll(): void {
    const { otherMembers, hasProved } = this.#options;
    if (!this.isRequired && otherMembers()?.every(hasProved)) this.#require();
  }

  /**
   * Returns why the node is refused; undefined if it is accepted. `name` is undefined for a node that neither the log nor
   * gossip knows.
   */
  refusal(name: string | undefined): string | undefined {
    const step = `give ${name ?? 'it'} the same --auth-token-file as the others, with a token that may write, or start all nodes with --encrypt`;
    if (this.isRequired || name === undefined)
      return `it has no write token in common with the other node, and so does not prove that it is a node of this cluster: ${step}`;
    if (this.#repeats.isNew(name))
      this.#options.logger.warn(
        { peer: name },
        `${name} is accepted without a proof until all nodes have tokens, and until then other programs can pretend to be a node: ${step}`,
      );
    return undefined;
  }

  stop(): void {
    this.#stopPolling();
  }

  #require(): void {
    this.#isRequired = true;
    this.#stopPolling();
    this.#options.logger.info({}, 'every node must prove from now on that it has a token of this cluster');
    this.#options.onRequired();
  }
}
