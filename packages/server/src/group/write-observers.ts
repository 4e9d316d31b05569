import type { Reply, SessionStamp, WriteObserver } from '@dcache/protocol/commands';
import type { CacheStateMachine } from '@dcache/state';

interface Observed {
  readonly session: number;
  readonly observe: WriteObserver;
  isApplied: boolean;
  onApplied: (() => void) | undefined;
}

/** The transactions of this node between whose writes a client reads: see `WriteReceiver.observe`. */
export class WriteObservers {
  /** By the numbers of the writes in their sessions. */
  readonly #observed = new Map<number, Observed[]>();
  readonly #catchUp: () => Promise<void>;

  /** `catchUp` resolves when this node has applied all acknowledged writes. */
  constructor(stateMachine: Pick<CacheStateMachine, 'observerOf'>, catchUp: () => Promise<void>) {
    this.#catchUp = catchUp;
    stateMachine.observerOf = ({ session: stamp }) => {
      const observed = stamp && this.#observed.get(stamp.sequence)?.find(({ session }) => session === stamp.session);
      if (!observed) return undefined;
      observed.isApplied = true;
      observed.onApplied?.();
      return observed.observe;
    };
  }

  /** Observes the write with this stamp. Resolves with the reply of `deliver` when this node has applied it, or cannot. */
  async during(
    { session, sequence }: SessionStamp,
    observe: WriteObserver,
    deliver: () => Promise<Reply>,
  ): Promise<Reply> {
    const observed: Observed = { session, observe, isApplied: false, onApplied: undefined };
    this.#observed.set(sequence, [...(this.#observed.get(sequence) ?? []), observed]);
    try {
      const reply = await deliver();
      // The barrier also brings the commit index, which an idle leader sends only after a pause.
      if (!observed.isApplied)
        await new Promise<void>((resolve) => {
          observed.onApplied = resolve;
          this.#catchUp().then(resolve, () => resolve());
        });
      return reply;
    } finally {
      const others = this.#observed.get(sequence)!.filter((one) => one !== observed);
      if (others.length > 0) this.#observed.set(sequence, others);
      else this.#observed.delete(sequence);
    }
  }
}
