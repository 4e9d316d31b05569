import assert from 'node:assert/strict';
import { test } from 'node:test';
import { closestName } from './similar.ts';

const names = ['get', 'set', 'delete', 'servers', 'status', 'snapshot-save', 'snapshot-restore', 'leave'];

test('a typing error leads to the intended command', () => {
  const meant = {
    gett: 'get',
    gte: 'get',
    sat: 'set',
    del: 'delete',
    stats: 'status',
    server: 'servers',
    'snapshot-sav': 'snapshot-save',
    'snapshot-rstor': 'snapshot-restore',
  };
  for (const [given, name] of Object.entries(meant)) assert.equal(closestName(given, names), name, given);
});

test('a word that resembles no name, or two, gives no suggestion', () => {
  for (const given of ['', 'x', 'bench', 'put', 'snapshot-']) assert.equal(closestName(given, names), undefined, given);
});

test('a very long word takes little time', () => {
  assert.equal(closestName('x'.repeat(100_000), names), undefined);
});
