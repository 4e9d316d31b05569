import { ask } from '../platform/ask.ts';
import type { Scheduler } from '../scheduler.ts';
import { Violation } from '../violation.ts';
import type { Member } from './member.ts';

/** Minimum and maximum time to live. Some values live long enough to outlast a time without running nodes. */
const shortMs = [100, 2_000] as const;
const longMs = [2_000, 12_000] as const;
/**
 * The time after which a value must have expired. Clocks can be slow or set back, and log time then runs at half speed.
 * But it must not stop while no node runs. (Pitfall 42)
 */
const patienceMs = (ttlMs: number): number => 10_000 + 3.5 * ttlMs;
/**
 * A value with this time to live must still exist some time after its write, even if all nodes were restarted. Log time
 * runs at most at double speed, and only a wrong clock can advance it further.
 */
const steadyTtlMs = 60_000;
const soonMs = 10_000;
const attempts = 400;

export interface ExpiryWorld {
  readonly scheduler: Scheduler;
  members(): readonly Member[];
  /** How often the cluster has begun again, empty. */
  renewals(): number;
  watch(promise: Promise<unknown>): void;
  fail(violation: Violation): void;
}

/**
 * Writes values with a short time to live, and later checks on any node that they have expired and do not return. Also
 * checks that other values do not expire early.
 */
export class Expiry {
  readonly #world: ExpiryWorld;
  #count = 0;
  /** Number of values that were checked after their expiry. */
  checked = 0;

  constructor(world: ExpiryWorld) {
    this.#world = world;
  }

  write(): void {
    const { scheduler } = this.#world;
    if (scheduler.chance(0.3)) return this.#writeSteady();
    const key = `short${++this.#count}`;
    const [minMs, maxMs] = scheduler.chance(0.5) ? shortMs : longMs;
    const ttlMs = Math.round(scheduler.between(minMs, maxMs));
    this.#ask('set', key, 'x', 'px', String(ttlMs))?.then((reply) => {
      // If the outcome is unknown, the value may be written at any later time.
      if (!(reply instanceof Error)) scheduler.after(patienceMs(ttlMs), () => this.#readStore(key, patienceMs(ttlMs)));
    });
  }

  #writeSteady(): void {
    const { scheduler, renewals, fail } = this.#world;
    const before = renewals();
    const key = `steady${++this.#count}`;
    const sinceMs = scheduler.nowMs;
    this.#ask('set', key, 'x', 'px', String(steadyTtlMs))?.then((written) => {
      if (written instanceof Error) return;
      scheduler.after(scheduler.between(0, soonMs), () => {
        this.#ask('get', key)?.then((reply) => {
          const agoMs = scheduler.nowMs - sinceMs;
          if (reply === undefined && agoMs < 1.5 * soonMs && renewals() === before)
            fail(new Violation('expiry', `${key} is gone ${agoMs.toFixed(0)} ms after it was written for a minute`));
        });
      });
    });
  }

  /** Repeats the read until it succeeds. */
  #readStore(key: string, sinceMs: number, left = attempts): void {
    const { scheduler, fail } = this.#world;
    const again = (): void => {
      if (left > 0) scheduler.after(500, () => this.#readStore(key, sinceMs, left - 1));
    };
    this.#ask('get', key)?.then((reply) => {
      if (reply instanceof Error) return again();
      this.checked++;
      if (reply instanceof Uint8Array)
        fail(new Violation('expiry', `${key} is there ${sinceMs.toFixed(0)} ms after it was written, or later`));
    }) ?? again();
  }

  #ask(...[name, ...args]: [string, ...string[]]): Promise<unknown> | undefined {
    const { scheduler, members, watch } = this.#world;
    const { node, process } = scheduler.pick(members());
    if (node === undefined || process?.isPaused) return undefined;
    const answer = ask(node.connect(), name, ...args).catch((error: unknown) => error);
    watch(answer);
    return answer;
  }
}
