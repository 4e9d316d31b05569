import type { Availability } from '@dcache/redis';
import type { BackupContext } from './backup-context.js';

/** Interval of the check while clients wait, in milliseconds. No event tells that a node has become ready. */
const waitingMs = 50;

type Basis = Pick<BackupContext, 'group' | 'lease' | 'tasks' | 'changes' | 'clock'>;

/** Keeps the result of `availabilityOf` current, and applies it to the gate that the requests of all protocols pass. */
export class AvailabilityMonitor {
  current: Availability = { kind: 'normal' };
  readonly #basis: Basis;
  readonly #compute: () => Availability;
  readonly #onChange: (availability: Availability) => void;
  #cancelTimer: (() => void) | undefined;

  constructor(basis: Basis, compute: () => Availability, onChange: (availability: Availability) => void) {
    this.#basis = basis;
    this.#compute = compute;
    this.#onChange = onChange;
  }

  start(): void {
    this.#basis.changes.listen(() => this.#update());
    this.#update();
  }

  #update(): void {
    const { group, lease, tasks, clock } = this.#basis;
    this.#cancelTimer?.();
    if (tasks.signal.aborted) return;
    const next = this.#compute();
    const delayMs = next.kind === 'electing' || next.kind === 'failing-over' ? waitingMs : lease.remainingMs;
    if (delayMs > 0 && Number.isFinite(delayMs)) this.#cancelTimer = clock.after(delayMs + 1, () => this.#update());
    if (next.kind === this.current.kind && next.reason === this.current.reason) return;
    this.current = next;
    // A node that is about to become ready may already lead, and must run the jobs of its followers.
    group.suspend(next.kind === 'unavailable' ? next.reason : undefined);
    this.#onChange(next);
  }
}
