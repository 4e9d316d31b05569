import type { Change } from '../core/record/change.ts';
import type { FillLeases } from '../fill/fill-leases.ts';
import { LeaseOutcome, LeaseWait, tierLeasePrefix } from '../fill/lease.ts';

/**
 * Runs `write` under a cluster-wide lease, so that no other node writes the key to the second tier concurrently. This
 * is best effort: `write` also runs if no lease is granted. The lease has a separate name, so it does not block fills.
 */
export async function writeExclusively(
  leases: FillLeases,
  { space, key }: Change,
  leaseMs: number,
  write: () => Promise<void>,
): Promise<void> {
  const response = await leases.acquire(tierLeasePrefix + space, key, leaseMs, LeaseWait.yes);
  try {
    await write();
  } finally {
    if (response === 'granted') leases.release(tierLeasePrefix + space, key, LeaseOutcome.passOn);
  }
}
