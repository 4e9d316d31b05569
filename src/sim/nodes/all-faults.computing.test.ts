import { test } from 'node:test';
import { events, hold, onAverage, someRun } from '../test/runs.ts';
import { applicationEvents } from './applications.ts';
import { countedEvents } from './faults.ts';

/** These faults need a rare state of the cluster, which the first seeds do not reach. So each gets runs of its own. */
const rareFaults = ['rebel', 'usurper', 'comeback', 'damage'] as const;

test('complete nodes keep all guarantees to their clients under all faults, and every promise settles', async () => {
  const usualEvents = countedEvents.filter((name) => !rareFaults.some((rare) => name.startsWith(rare)));
  await hold(
    {},
    {
      ...events(...usualEvents, ...applicationEvents, 'read under the lease of a follower'),
      operations: onAverage('operations', 60),
      changes: onAverage('changes', 2),
      crashes: onAverage('crashes', 1),
      leases: someRun(({ usesLease }) => usesLease),
      'no leases': someRun(({ usesLease }) => !usesLease),
      disks: someRun(({ isDurable }) => isDurable),
      'no disks': someRun(({ isDurable }) => !isDurable),
    },
    25,
  );
});

for (const rare of rareFaults)
  test(`complete nodes keep all guarantees under the rare fault "${rare}"`, async () => {
    const itsEvents = countedEvents.filter((name) => name.startsWith(rare));
    await hold({ size: 3, isDurable: true, faults: [rare] }, events(...itsEvents), 1);
  });
