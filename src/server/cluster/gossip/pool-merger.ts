import { type Clock, formatAddress, type Logger } from '#base';
import type { Serf } from '#serf';
import type { ForeignNode } from '../peers/peers.ts';

/** Timeout for an attempt, and pause before the same node is contacted again, in milliseconds. */
const joinTimeoutMs = 2_000;
const cooldownMs = 5_000;
/** Maximum number of nodes that are contacted within `cooldownMs`. */
const maxContacted = 16;

/**
 * Joins the gossip pool of a node that responds at a missing member's address, but belongs to another cluster or to
 * none. This happens, for example, when a bootstrap node is restarted alone.
 *
 * Once gossip has declared the missing member dead, no node probes that address. This cluster and the new node would
 * then not notice each other until gossip retries lost members, after 30 seconds or more. Joining tells the new node
 * about this cluster, so that the node stops or logs the conflict (docs/design/membership.md#bootstrap).
 *
 * The new node must have the missing member's name. Another program may be using the address now, and unrelated gossip
 * pools must not be merged.
 */
export class PoolMerger {
  readonly #serf: Pick<Serf, 'join' | 'member'>;
  readonly #clock: Clock;
  readonly #logger: Logger;
  /** The recently contacted nodes by name, each with a function that cancels its join attempt and cooldown. */
  readonly #recentContacts = new Map<string, () => void>();
  #isStopped = false;

  constructor(serf: Pick<Serf, 'join' | 'member'>, clock: Clock, logger: Logger) {
    this.#serf = serf;
    this.#clock = clock;
    this.#logger = logger;
  }

  /**
   * Joins the gossip pool of `foreignNode`, which has responded at the address of the member `name`. Does nothing if
   * the node has a different name or was contacted recently, or if `maxContacted` has been reached.
   */
  mergeAt(name: string, foreignNode: ForeignNode | undefined): void {
    if (this.#isStopped || foreignNode?.name !== name) return;
    if (this.#recentContacts.has(name) || this.#recentContacts.size >= maxContacted) return;
    const address = this.#addressOf(foreignNode);
    if (address === undefined) return;
    const joinController = new AbortController();
    const cancelTimeout = this.#clock.after(joinTimeoutMs, () =>
      joinController.abort(new Error(`no response within ${joinTimeoutMs} ms`)),
    );
    const cancelCooldown = this.#clock.after(cooldownMs, () => void this.#recentContacts.delete(name));
    this.#recentContacts.set(name, () => {
      cancelTimeout();
      cancelCooldown();
      joinController.abort(new Error('the node is stopping'));
    });
    this.#serf
      .join([address], { signal: joinController.signal })
      .catch((error: unknown) => this.#logger.debug({ err: error, name, address }, 'failed to contact an unknown node'))
      .finally(cancelTimeout);
  }

  stop(): void {
    this.#isStopped = true;
    for (const cancel of this.#recentContacts.values()) cancel();
    this.#recentContacts.clear();
  }

  /**
   * Returns the address at which to contact a foreign node:
   *
   * - If gossip lists a member with the same name and port, that member's address, whether or not it is alive.
   * - If the member is alive on another port, undefined. Joining would cause a name conflict, which the foreign node
   *   would lose.
   * - Otherwise, the foreign node's own host and port.
   */
  #addressOf({ name, host, port }: ForeignNode): string | undefined {
    const member = this.#serf.member(name);
    if (member?.port === port) return formatAddress(member.address, port);
    return member?.status === 'alive' ? undefined : formatAddress(host, port);
  }
}
