import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '#base';
import { Store } from '#store';
import type { RespServer } from '../command/command.ts';
import { createEntries } from './entries.ts';

test('a scan returns no entry that has expired, also before the log removes it', () => {
  const store = new Store();
  let nowMs = 999;
  const cache = { store, usage: { countOf: () => ({ entries: 2 }) }, nowMs: () => nowMs };
  const server = { cache, limits: { maxValueBytes: 1 } } as unknown as RespServer;
  store.set(utf8('a'), utf8('1'), { revision: 1, expiresAtMs: 1_000 });
  store.set(utf8('b'), utf8('2'), { revision: 2 });
  const entries = createEntries({ server }, () => undefined);
  const count = (): number => entries.scan(0, 10, 0).entries.length;
  assert.equal(count(), 2);
  nowMs = 1_000;
  assert.equal(count(), 1);
});
