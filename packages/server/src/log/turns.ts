import type { Clock } from '@dcache/base';
import { type Command, CommandType } from '@dcache/protocol/commands';
import { changedKeysOf } from '../state/changed-keys.js';
import { nameOf } from '../state/key-name.js';

/** The names of keys, with one character for each byte, or all keys. */
export type TurnKeys = ReadonlySet<string> | 'all';

/** Maximum duration of a turn, in milliseconds. A node that takes longer may have failed. */
const mostMs = 500;
/** The same for a long turn, from the last request of its node. */
const longMs = 5_000;
/** Maximum time until a turn begins, because earlier writes must be applied before. */
const mostSettleMs = 2_000;

interface Turn {
  readonly from: number;
  readonly number: number;
  readonly keys: TurnKeys;
  readonly grant: () => void;
}

interface AskedTurn extends Turn {
  isLong: boolean;
}

interface CurrentTurn extends AskedTurn {
  readonly ended: Promise<void>;
  readonly end: () => void;
  /** Lets the turn end after this time. */
  readonly endAfter: (ms: number) => void;
}

/**
 * Turns of nodes, on the leader. A node reads keys, runs a script on them, and writes the result if the keys have not
 * changed. Under constant writes of other nodes, this could fail again and again. So after the first failure, the node
 * takes a turn: until it ends, the writes of others to these keys wait. One node has its turn at a time.
 *
 * Turns only prevent repetition. The checks of the transaction prevent wrong results, also when a turn has expired or the
 * leader has changed. (Herlihy, Moss: Transactional memory, ISCA 1993, calls this contention management.)
 */
export class Turns {
  readonly #settle: () => Promise<unknown>;
  readonly #clock: Clock;
  /** At most one turn for each node. */
  readonly #waiting = new Map<number, AskedTurn>();
  #current: CurrentTurn | undefined;

  /** `settle` resolves when this node has applied everything that was appended before. */
  constructor(settle: () => Promise<unknown>, clock: Clock) {
    this.#settle = settle;
    this.#clock = clock;
  }

  /**
   * Calls `grant` when it is the turn of this node. A node that asks for another one gives its earlier turn back.
   * One that asks for the same turn again makes it a long one, or renews it.
   */
  ask(turn: Turn): void {
    const current = this.#current;
    if (current?.from === turn.from && current.number === turn.number) {
      current.isLong = true;
      return current.endAfter(longMs);
    }
    const isLong = this.#waiting.get(turn.from)?.number === turn.number;
    this.leave(turn.from);
    this.#waiting.set(turn.from, { ...turn, isLong });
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
    const turn = this.#current;
    if (!turn) return undefined;
    // The node whose turn it is must not wait for others.
    if (turn.from === from && command.type === CommandType.transaction && command.checks.length > 0) return undefined;
    const changed = changedKeysOf(command);
    const waits = changed === 'all' || changed.some((key) => turn.keys === 'all' || turn.keys.has(nameOf(key)));
    return waits ? turn.ended : undefined;
  }

  #next(): void {
    const [turn] = this.#waiting.values();
    if (!turn) return;
    this.#waiting.delete(turn.from);
    let end = (): void => {};
    const ended = new Promise<void>((resolve) => {
      end = resolve;
    });
    let cancel = this.#clock.after(mostSettleMs, () => current.end());
    const current: CurrentTurn = {
      ...turn,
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
        // The writes that have waited are appended first. Otherwise nodes that take turns would delay them for ever.
        void ended.then(() => {
          if (!this.#current) this.#next();
        });
      },
    };
    this.#current = current;
    this.#settle().then(
      () => {
        if (this.#current !== current) return;
        current.endAfter(current.isLong ? longMs : mostMs);
        current.grant();
      },
      () => current.end(),
    );
  }
}
