import assert from 'node:assert/strict';
import { test } from 'node:test';
import { decide, type OptionRecord, type Start, type Values } from './latest-change.js';

/** A cluster with a limit of 100. Assign to `stored` for a `CONFIG SET`. `start` returns the changes. */
function cluster() {
  const stored: Values = { maxmemory: '100', eviction: 'none' };
  let record: OptionRecord | undefined;
  const start = (given: Values, more: Partial<Start> = {}): Values => {
    const usual = { node: 'a', others: [], setsLimits: true, isRestoring: false, knownDefaults: [100], usedBytes: 50 };
    const result = decide({
      ...usual,
      defaults: { maxmemory: '100', eviction: 'none' },
      given,
      stored,
      record,
      ...more,
    });
    record = JSON.parse(JSON.stringify(result.record));
    Object.assign(stored, result.changes);
    return result.changes;
  };
  return { stored, start };
}

const host = (maxmemory: string): Partial<Start> => ({ defaults: { maxmemory } });

test('a changed option takes effect, and an unchanged one does not undo CONFIG SET, even at a restore', () => {
  for (const name of ['maxmemory', 'notify-keyspace-events', 'eviction'] as const) {
    const { stored, start } = cluster();
    start({ [name]: '100' });
    assert.deepEqual(start({ [name]: '20' }), { [name]: '20' });
    stored[name] = '300';
    assert.deepEqual(start({ [name]: '20' }), {});
    assert.deepEqual(start({ [name]: '20' }, { node: 'new', isRestoring: true }), {});
    assert.deepEqual(start({ [name]: '100' }), { [name]: '100' });
  }
});

test('a member that restarts with its old option during a deployment changes nothing', () => {
  const { stored, start } = cluster();
  start({ maxmemory: '100' });
  start({ maxmemory: '200' }, { node: 'b', others: ['a'] });
  assert.deepEqual(start({ maxmemory: '100' }, { others: ['b'] }), {});
  stored.maxmemory = '300';
  assert.deepEqual(start({ maxmemory: '200' }, { others: ['b'] }), {});
  assert.deepEqual(start({}, { node: 'c', others: ['a', 'b'] }), {});
  assert.deepEqual(start({ maxmemory: '100' }, { others: ['b'] }), { maxmemory: '100' });
});

test('a default limit follows the host, but evicts nothing and does not undo CONFIG SET', () => {
  const { stored, start } = cluster();
  start({});
  assert.deepEqual(start({}, host('400')), { maxmemory: '400' });
  assert.deepEqual(start({}, host('40')), {});
  assert.deepEqual(start({}, { ...host('40'), usedBytes: 10 }), { maxmemory: '40' });
  stored.maxmemory = '70';
  assert.deepEqual(start({}, host('400')), {});
});

test('after an upgrade, an option wins only if it evicts nothing', () => {
  assert.deepEqual(cluster().start({ maxmemory: '200' }), { maxmemory: '200' });
  for (const isRestoring of [false, true])
    assert.deepEqual(cluster().start({ maxmemory: '20', eviction: 'sieve' }, { isRestoring }), {});
});

test('the flags of a server that restarts do not change the limits', () => {
  const { start } = cluster();
  start({ maxmemory: '100' });
  assert.deepEqual(start({ maxmemory: '200', eviction: 'sieve' }, { setsLimits: false }), {});
});

test('a default limit still follows the host if a node has failed between changing and recording it', () => {
  const { stored, start } = cluster();
  start({});
  stored.maxmemory = '400';
  start({}, host('400'));
  assert.deepEqual(start({}, host('800')), { maxmemory: '800' });
});
