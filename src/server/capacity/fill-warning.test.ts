import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '#base';
import { Store } from '#store';
import { HandClock } from '#testing';
import { FillWarning } from './fill-warning.ts';
import { largestPrefixes } from './key-prefixes.ts';

test('there is one warning at 80% and one at the first refusal, however the size fluctuates', () => {
  const clock = new HandClock();
  const lines: string[] = [];
  const logger = { warn: (_: object, text: string) => void lines.push(text.split(':')[0]!) };
  const warning = new FillWarning({ limit: '', remedy: '', largestPrefixes: () => '', clock, logger }, 3);
  warning.check(79, 100, 3);
  assert.equal(lines.length, 0);
  for (const used of [80, 10, 90]) warning.check(used, 100, 3);
  for (const refusals of [4, 5, 6]) warning.check(100, 100, refusals);
  assert.deepEqual(lines, ['writes will soon be refused', 'writes are refused']);
  warning.check(10, 100, 6);
  clock.pass(600_000);
  warning.check(85, 100, 6);
  assert.equal(lines.length, 3);
});

test('the largest prefixes have no ids', () => {
  const store = new Store();
  const set = (key: string, bytes: number) => store.set(utf8(key), new Uint8Array(bytes), { revision: 1 });
  for (let id = 0; id < 100; id++) set(`bull:mail:${id}`, 1_000);
  set('user:alice:cart', 50_000);
  for (const key of ['bob@example.com:cart', 'a81f03:cart', 'token']) set(key, 5_000);
  assert.equal(largestPrefixes(store).replace(/ \(\d+%\)/g, ''), 'bull:mail:*, user:*, keys without a common prefix');
});
