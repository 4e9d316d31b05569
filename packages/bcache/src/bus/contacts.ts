import type { Clock } from '@dcache/base';
import { CacheError } from '../errors.js';
import type { BusMember } from './bus.js';

export interface ContactsOptions {
  readonly clock: Clock;
  /** This node, as the others see it. */
  readonly own: () => BusMember;
  /** Called once for each member that does not answer. */
  readonly onSilent: (error: CacheError) => void;
}

interface Contact {
  readonly member: BusMember;
  /** Ends the timer. */
  readonly cancel: () => void;
  /** This node has opened a stream to the member. */
  isReached: boolean;
  /** Why the last stream to the member was not opened. */
  fault: Error | undefined;
}

/** By this time, a new member has answered, or gossip has noticed that it has failed. */
const silentMs = 10_000;
const maxSilent = 1_000;

/**
 * Finds members that gossip reports and that never answer. Gossip needs only UDP and one direction, so such a member
 * looks healthy while its data, or that of this node, does not arrive. The usual causes are a wrong `advertise` and a
 * firewall.
 */
export class Contacts {
  readonly #options: ContactsOptions;
  readonly #silent = new Map<string, Contact>();

  constructor(options: ContactsOptions) {
    this.#options = options;
  }

  joined(member: BusMember): void {
    if (this.#silent.has(member.id)) return;
    const cancel = this.#options.clock.after(silentMs, () => {
      const fault = this.#faultOf(member.id);
      if (fault !== undefined) this.#options.onSilent(fault);
    });
    this.#silent.set(member.id, { member, cancel, isReached: false, fault: undefined });
    if (this.#silent.size > maxSilent) this.#forget(this.#silent.keys().next().value!);
  }

  /** A stream to the member is open. */
  reached(id: string): void {
    const contact = this.#silent.get(id);
    if (contact !== undefined) contact.isReached = true;
  }

  /** A stream to a member cannot be opened. */
  failed(id: string, fault: Error): void {
    const contact = this.#silent.get(id);
    if (contact !== undefined) contact.fault = fault;
  }

  /** The member has answered, or has left. A member that has failed may be one that this node cannot reach. */
  settled(id: string): void {
    this.#forget(id);
  }

  /** Why a member has not answered so far. */
  get fault(): CacheError | undefined {
    const [id] = this.#silent.keys();
    return id === undefined ? undefined : this.#faultOf(id);
  }

  close(): void {
    for (const id of [...this.#silent.keys()]) this.#forget(id);
  }

  #forget(id: string): void {
    this.#silent.get(id)?.cancel();
    this.#silent.delete(id);
  }

  #faultOf(id: string): CacheError | undefined {
    const contact = this.#silent.get(id);
    if (contact === undefined) return undefined;
    const { member, isReached, fault } = contact;
    const place = member.streams ?? member.address;
    const code = fault instanceof CacheError ? fault.code : 'unreachable';
    const cause = fault === undefined ? {} : { cause: fault };
    const who = `peer '${id}'${place === '' ? '' : ` at ${place}`} is a member, but does not exchange data with this node`;
    if (isReached || fault === undefined) {
      const { streams, address } = this.#options.own();
      const own = streams ?? address;
      return new CacheError(
        code,
        `${who}. It probably cannot reach this node${own === '' ? '' : `, which announces the address ${own}`}: correct the option advertise, or open this TCP port in the firewall; the option streamPort sets it`,
        cause,
      );
    }
    const remedy =
      code === 'handshake-refused'
        ? 'Give all nodes the same options cluster, keyring and tls'
        : 'Correct its option advertise, or open this TCP port in the firewall; the option streamPort sets it';
    const reason = fault.cause instanceof Error ? fault.cause.message : fault.message;
    return new CacheError(code, `${who}: ${reason}. ${remedy}`, cause);
  }
}
