import type { Change } from '../core/record/change.js';
import type { FillLeases } from '../fill/fill-leases.js';
import { LeaseOutcome, LeaseWait, storedMark } from '../fill/lease.js';

/**
 * Runs `write` while no other node writes the key to the store, as long as the nodes can agree on this. It uses a lease
 * of its own, so that it does not disturb fills.
 */
export async function writeAlone(
  desk: FillLeases,
  { space, key }: Change,
  leaseMs: number,
  write: () => Promise<void>,
): Promise<void> {
  const answer = await desk.ask(storedMark + space, key, leaseMs, LeaseWait.yes);
  try {
    await write();
  } finally {
    // The next node writes, too.
    if (answer === 'granted') desk.release(storedMark + space, key, LeaseOutcome.failed);
  }
}
