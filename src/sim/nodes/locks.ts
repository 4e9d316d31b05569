import type { Change } from '#server/simulation';
import { ask } from '../platform/ask.ts';
import { Violation } from '../violation.ts';
import type { ExpiryWorld } from './expiry.ts';
import type { Member } from './member.ts';

/** Stamps are whole milliseconds. */
const roundingMs = 2;

/** In runs in which all clocks are right, takes locks and checks that none expires before its TTL has passed in real time. */
export class Locks {
  readonly #world: ExpiryWorld;
  /** For each key, the earliest time at which it may expire. */
  readonly #dueMs = new Map<string, number>();

  constructor(world: ExpiryWorld) {
    this.#world = world;
  }

  take({ node, process }: Member): void {
    const { scheduler, watch } = this.#world;
    if (!node || process?.isPaused) return;
    const key = `lock${this.#dueMs.size}`;
    const ttlMs = Math.round(scheduler.between(200, 4_000));
    this.#dueMs.set(key, scheduler.nowMs + ttlMs);
    watch(ask(node.connect(), 'set', key, 'x', 'px', String(ttlMs)).catch(() => {}));
  }

  /** Call it for each change that a node applies. Throws a `Violation`. */
  changed({ kind, key }: Change): void {
    if (kind !== 'expired') return;
    const name = Buffer.from(key).toString();
    const earlyMs = (this.#dueMs.get(name) ?? 0) - this.#world.scheduler.nowMs;
    if (earlyMs > roundingMs)
      throw new Violation(
        'expiry',
        `${name} has expired ${earlyMs.toFixed(0)} ms early, although all clocks are right`,
      );
  }
}
