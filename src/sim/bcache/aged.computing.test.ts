import assert from 'node:assert/strict';
import { test } from 'node:test';
import { onlyInFullRun, seeds } from '#testing';
import { AgedPool, smallTable } from '../test/bcache-aged-pool.ts';
import { openOf } from '../test/bcache-open.ts';
import { bcacheWith } from './bundle.ts';
import { runForgetting } from './forgetting.ts';
import { hasReleased, releasedBcache } from './released.ts';

for (const [story, name] of [
  ['deploy', 'a deployment of ten aged nodes under traffic loses no key, and each join takes at most two states'],
  ['join', 'a node that joins an aged node under traffic is ready with all keys'],
  ['joinBeyondHistory', 'a node that joins under more traffic than its history holds is ready with all keys'],
  ['joinLater', 'a new node takes no third state from a peer that joined two minutes earlier'],
  ['handOver', 'an aged node hands all keys over to a node that has been busy alone'],
  ['handOverBeyondHistory', 'an aged node hands all keys over to a node whose own writes exceed its history'],
  ['catchUp', 'an aged node that has missed more than the history gets all keys again'],
  ['fill', 'all aged nodes keep the result of a slow filler or update, unless its key has changed'],
] as const)
  test(name, { skip: story === 'joinLater' && onlyInFullRun }, async () => {
    const open = openOf(await bcacheWith(smallTable));
    for (const seed of seeds()) assert.deepEqual(await new AgedPool(seed, open)[story](), [], `seed ${seed}`);
  });

test('an aged pool of the released version upgrades under traffic without losing a key', {
  skip: !hasReleased() && 'the released version is not in the history of this clone: run git fetch --unshallow',
}, async () => {
  const open = openOf(await bcacheWith(smallTable));
  const released = await releasedBcache();
  for (const seed of seeds())
    assert.deepEqual(await new AgedPool(seed, open).deploy(released.createCache), [], `seed ${seed}`);
});

const noOverflow = ['this.#overflow ??= new Overflow()', ''] as const;
const noVoucher = ['change, receiver.voucher)', 'change)'] as const;
const anySurplus = ['isClearlyMore(peerKeys, expectedKeys + surplus)', 'peerKeys > expectedKeys'] as const;
const noTransit = ['countLastingKeys() + updatesInTransit', 'countLastingKeys()'] as const;
const allKeys = ['entries.countLasting(minRemainingTtlMs)', 'entries.size'] as const;

for (const [bug, story, fault, ...changes] of [
  ['a joining node drops tombstones', 'joinBeyondHistory', /lacks .* when it is ready/, noOverflow],
  ['a node that is alone drops tombstones', 'handOverBeyondHistory', /lacks/, noOverflow],
  ['one key more is worth a state', 'deploy', /full states/, anySurplus, noTransit, allKeys],
  [
    'a complete peer is always worth a state',
    'joinLater',
    /full states/,
    ['report.status?.keys,', 'report.status?.isPartial ? report.status.keys : undefined,'],
  ],
  ['a donor does not vouch', 'catchUp', /lacks/, noVoucher],
  ['a filler does not watch its key', 'fill', /lacks/, ['!this.fills.isUnchangedSince(hash, stamp)', 'true']],
  ['a filler does not vouch', 'fill', /lacks/, ['replicator.vouch(updates)', '{}']],
  ['a filler forgets writes of its key', 'fill', /outdated/, ['this.fills.removed(hash, stamp)', '']],
] as const)
  test(`the simulation of aged pools finds a planted bug: ${bug}`, { skip: onlyInFullRun }, async () => {
    const open = openOf(await bcacheWith(smallTable, ...changes));
    for (let seed = 0; seed < 20; seed++)
      if ((await new AgedPool(seed, open)[story]()).some((found) => fault.test(found))) return;
    assert.fail('no seed has found it');
  });

test('a node that forgets its tombstones never takes an outdated value, on any network', () => {
  for (const seed of seeds()) assert.deepEqual(runForgetting(seed), [], `seed ${seed}`);
});

for (const [bug, ...changes] of [
  ['updates that the sender has not seen are ignored', ['this.#note(change)', '']],
  ['updates that have left the history are ignored', ['stamp > unseen.unknownUpTo', 'true']],
  ['the overflow raises no floors', ['this.#foldIntoFloor(hash, stamp);', '']],
] as const)
  test(`the simulation of forgetting nodes finds a planted bug: ${bug}`, { skip: onlyInFullRun }, async () => {
    const { Replica } = await bcacheWith(...changes);
    for (let seed = 0; seed < 100; seed++) if (runForgetting(seed, Replica).length > 0) return;
    assert.fail('no seed has found it');
  });
