import { test } from 'node:test';
import { events, hold } from '../test/runs.ts';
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
      'a busy run': ({ operations, changes, crashes }) => operations > 60 && changes > 2 && crashes > 1,
      leases: ({ usesLease }) => usesLease,
      'no leases': ({ usesLease }) => !usesLease,
      disks: ({ isDurable }) => isDurable,
      'no disks': ({ isDurable }) => !isDurable,
    },
    25,
  );
});

for (const rare of rareFaults)
  test(`complete nodes keep all guarantees under the rare fault "${rare}"`, async () => {
    const itsEvents = countedEvents.filter((name) => name.startsWith(rare));
    await hold({ size: 3, isDurable: true, faults: [rare] }, events(...itsEvents), 1);
  });
