import type { Clock } from '#base';
import { CacheError } from '../errors.ts';
import type { BusMember } from './bus.ts';

export interface ContactsOptions {
  readonly clock: Clock;
  /** This node, as the others see it. */
  readonly localMember: () => BusMember;
  /** Called once for each member that does not respond. */
  readonly onSilent: (error: CacheError) => void;
}

interface Contact {
  readonly member: BusMember;
  /** Cancels the timer that reports the member as unresponsive. */
  readonly cancel: () => void;
  /** Whether this node has opened a stream to the member. */
  isReached: boolean;
  /** The error from the last failed attempt to open a stream to the member. */
  fault: Error | undefined;
}

/** Within this time, a new member should have responded or been reported as failed by gossip. */
const responseTimeoutMs = 10_000;
const maxPendingContacts = 1_000;

/**
 * Detects members that appear in gossip but never respond on a stream. Gossip needs only UDP in one direction, so such
 * a member looks healthy although replication fails. The usual causes are a wrong `advertise` address or a firewall.
 */
export class Contacts {
  readonly #options: ContactsOptions;
  readonly #pendingContacts = new Map<string, Contact>();

  constructor(options: ContactsOptions) {
    this.#options = options;
  }

  /** Starts watching a new member. */
  watch(member: BusMember): void {
    if (this.#pendingContacts.has(member.id)) return;
    const cancel = this.#options.clock.after(responseTimeoutMs, () => {
      const fault = this.#errorFor(member.id);
      if (fault !== undefined) this.#options.onSilent(fault);
    });
    this.#pendingContacts.set(member.id, { member, cancel, isReached: false, fault: undefined });
    if (this.#pendingContacts.size > maxPendingContacts) this.unwatch(this.#pendingContacts.keys().next().value!);
  }

  /** Records that a stream to the member has opened. */
  recordConnected(id: string): void {
    const contact = this.#pendingContacts.get(id);
    if (contact !== undefined) contact.isReached = true;
  }

  /** Records why a stream to the member failed to open. */
  recordFailure(id: string, fault: Error): void {
    const contact = this.#pendingContacts.get(id);
    if (contact !== undefined) contact.fault = fault;
  }

  /**
   * Stops watching a member that has responded or left. Failed members are still watched, because they may only be
   * unreachable from this node.
   */
  unwatch(id: string): void {
    this.#pendingContacts.get(id)?.cancel();
    this.#pendingContacts.delete(id);
  }

  /**
   * An error that explains why the oldest watched member has not responded, even if its timeout has not passed yet.
   * Undefined if no member is being watched.
   */
  get fault(): CacheError | undefined {
    const [id] = this.#pendingContacts.keys();
    return id === undefined ? undefined : this.#errorFor(id);
  }

  close(): void {
    for (const id of [...this.#pendingContacts.keys()]) this.unwatch(id);
  }

  #errorFor(id: string): CacheError | undefined {
    const contact = this.#pendingContacts.get(id);
    if (contact === undefined) return undefined;
    const { member, isReached, fault } = contact;
    const location = member.streams ?? member.address;
    const code = fault instanceof CacheError ? fault.code : 'unreachable';
    const cause = fault === undefined ? {} : { cause: fault };
    const summary = `peer '${id}'${location === '' ? '' : ` at ${location}`} is a member, but does not exchange data with this node`;
    // Nothing has failed in this direction, so the problem is probably the way back.
    if (isReached || fault === undefined) {
      const { streams, address } = this.#options.localMember();
      const localAddress = streams ?? address;
      return new CacheError(
        code,
        `${summary}. It probably cannot reach this node${localAddress === '' ? '' : `, which advertises ${localAddress}`}; check the advertise option, or open that TCP port (streamPort) in the firewall`,
        cause,
      );
    }
    const remedy =
      code === 'handshake-refused'
        ? 'Use the same cluster, keyring and tls options on all nodes'
        : "Check the peer's advertise option, or open that TCP port (streamPort) in the firewall";
    const reason = fault.cause instanceof Error ? fault.cause.message : fault.message;
    return new CacheError(code, `${summary}: ${reason}. ${remedy}`, cause);
  }
}
