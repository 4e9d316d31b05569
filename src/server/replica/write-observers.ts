import type { SessionStamp, WriteObserver } from '#protocol/commands';
import type { CacheStateMachine } from '#state';

interface Registration {
  readonly session: number;
  readonly observe: WriteObserver;
  onApplied: (() => void) | undefined;
}

/**
 * Holds the observers of this node's pending transactions. An observer lets a client read between the writes of its
 * transaction while the state machine applies them. Transactions are identified by their session stamp.
 */
export class WriteObservers {
  /** Keyed by the write's sequence number within its session. */
  readonly #observersBySequence = new Map<number, Registration[]>();

  constructor(stateMachine: Pick<CacheStateMachine, 'observerOf'>) {
    // The state machine calls this as it applies a transaction, so the call also resolves `waitUntilApplied`.
    stateMachine.observerOf = ({ session: stamp }) => {
      const registration = stamp && this.#find(stamp);
      registration?.onApplied?.();
      return registration?.observe;
    };
  }

  add({ session, sequence }: SessionStamp, observe: WriteObserver): void {
    const registrations = this.#observersBySequence.get(sequence) ?? [];
    registrations.push({ session, observe, onApplied: undefined });
    this.#observersBySequence.set(sequence, registrations);
  }

  /** Resolves when this node applies the write, which may never happen. The write must be registered with `add`. */
  waitUntilApplied(stamp: SessionStamp): Promise<void> {
    return new Promise((resolve) => {
      this.#find(stamp)!.onApplied = resolve;
    });
  }

  /**
   * Removes only this observer, because a client's retry may be waiting with the same stamp. Changes the array in
   * place: an old table of the `Map` keeps it until the next full garbage collection, and would keep the whole batch.
   */
  delete({ session, sequence }: SessionStamp, observe: WriteObserver): void {
    const registrations = this.#observersBySequence.get(sequence)!;
    const at = registrations.findIndex((entry) => entry.session === session && entry.observe === observe);
    if (at !== -1) registrations.splice(at, 1);
    if (registrations.length === 0) this.#observersBySequence.delete(sequence);
  }

  #find({ session, sequence }: SessionStamp): Registration | undefined {
    return this.#observersBySequence.get(sequence)?.find((entry) => entry.session === session);
  }
}
