import type { Clock } from '@dcache/base';
import { type Command, CommandType } from '@dcache/protocol/commands';
import { changedKeysOf, nameOf } from '@dcache/state';

/** The names of keys, with one character for each byte, or all keys. */
export type LockedKeys = ReadonlySet<string> | 'all';

/** Maximum duration of a lock, in milliseconds. A node that takes longer may have failed. */
const maxMs = 500;
/** The same for a long lock, from the last request of its node. */
const longMs = 5_000;
/** Maximum time until a lock begins, because earlier writes must be applied before. */
const maxSettleMs = 2_000;

interface Lock {
  readonly from: number;
  readonly number: number;
  readonly keys: LockedKeys;
  readonly grant: () => void;
}

interface AskedLock extends Lock {
  isLong: boolean;
}

interface CurrentLock extends AskedLock {
  readonly ended: Promise<void>;
  readonly end: () => void;
  /** Lets the lock end after this time. */
  readonly endAfter: (ms: number) => void;
}

/**
 * Locks of nodes, on the leader. A node reads keys, runs a script on them, and writes the result if the keys have not
 * changed. Under constant writes of other nodes, this could fail again and again. So after the first failure, the node
 * takes a lock: until it ends, the writes of others to these keys wait. One node has the lock at a time.
 *
 * Locks only prevent repetition. The checks of the transaction prevent wrong results, also when a lock has expired or the
 * leader has changed. (Herlihy, Moss: Transactional memory, ISCA 1993, calls this contention management.)
 */
export class KeyLocks {
  readonly #settle: () => Promise<unknown>;
  readonly #clock: Clock;
  /** At most one lock for each node. */
  readonly #waiting = new Map<number, AskedLock>();
  #current: CurrentLock | undefined;

  /** `settle` resolves when this node has applied everything that was appended before. */
  constructor(settle: () => Promise<unknown>, clock: Clock) {
    this.#settle = settle;
    this.#clock = clock;
  }

  /**
   * Calls `grant` when this node has the lock. A node that asks for another one gives its earlier lock back.
   * One that asks for the same lock again makes it a long one, or renews it.
   */
  ask(lock: Lock): void {
    const current = this.#current;
    if (current?.from === lock.from && current.number === lock.number) {
      current.isLong = true;
      return current.endAfter(longMs);
    }
    const isLong = this.#waiting.get(lock.from)?.number === lock.number;
    this.leave(lock.from);
    this.#waiting.set(lock.from, { ...lock, isLong });
    if (!this.#current) this.#next();
  }

  end(from: number, number: number): void {
    if (this.#waiting.get(from)?.number === number) this.#waiting.delete(from);
    if (this.#current?.from === from && this.#current.number === number) this.#current.end();
  }

  /** Call it when the connection to a node has ended. */
  leave(from: number): void {
    this.#waiting.delete(from);
    if (this.#current?.from === from) this.#current.end();
  }

  /** Call it when this node is no longer the leader. */
  clear(): void {
    this.#waiting.clear();
    this.#current?.end();
  }

  /**
   * Call it before a write is appended. Returns a promise for the time when the write may be appended, or undefined if it
   * may be now.
   */
  delay(command: Command, from: number): Promise<void> | undefined {
    const lock = this.#current;
    if (!lock) return undefined;
    // The node that has the lock must not wait for others.
    if (lock.from === from && command.type === CommandType.transaction && command.checks.length > 0) return undefined;
    const changed = changedKeysOf(command);
    const waits = changed === 'all' || changed.some((key) => lock.keys === 'all' || lock.keys.has(nameOf(key)));
    return waits ? lock.ended : undefined;
  }

  #next(): void {
    const [lock] = this.#waiting.values();
    if (!lock) return;
    this.#waiting.delete(lock.from);
    let end = (): void => {};
    const ended = new Promise<void>((resolve) => {
      end = resolve;
    });
    let cancel = this.#clock.after(maxSettleMs, () => current.end());
    const current: CurrentLock = {
      ...lock,
      ended,
      endAfter: (ms) => {
        cancel();
        cancel = this.#clock.after(ms, () => current.end());
      },
      end: () => {
        if (this.#current !== current) return;
        cancel();
        this.#current = undefined;
        end();
        // The writes that have waited are appended first. Otherwise nodes that take locks would delay them for ever.
        void ended.then(() => {
          if (!this.#current) this.#next();
        });
      },
    };
    this.#current = current;
    this.#settle().then(
      () => {
        if (this.#current !== current) return;
        current.endAfter(current.isLong ? longMs : maxMs);
        current.grant();
      },
      () => current.end(),
    );
  }
}
