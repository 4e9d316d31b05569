import type { Change } from '../core/record/change.js';
import type { FillLeases } from '../fill/fill-leases.js';
import { LeaseOutcome, LeaseWait, storedMark } from '../fill/lease.js';

/**
 * Runs `write` under a cluster-wide lease, so that no other node writes the key to the second tier concurrently. This
 * is best effort: `write` also runs if no lease is granted. The lease has a separate name, so it does not block fills.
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
    // Release as `failed` even after a success. Only that outcome passes the lease to the next node, which has its own
    // data to write.
    if (answer === 'granted') desk.release(storedMark + space, key, LeaseOutcome.failed);
  }
}
