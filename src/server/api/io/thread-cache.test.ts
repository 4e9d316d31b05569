import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '#base';
import { ReadLevel } from '#protocol';
import type { SharedReader, StoredValue } from '#store';
import { HandClock } from '#testing';
import { LeaseTable } from '../../replica/lease/lease-table.ts';
import { LeaseView } from '../../replica/lease/lease-view.ts';
import { ValuesTooLargeError } from './main-link.ts';
import { SharedState } from './shared-state.ts';
import { ThreadCache } from './thread-cache.ts';

const unexpected = (): never => assert.fail('unexpected call');

test('reads that wait together get the values of their own keys', async () => {
  // As `SharedReader`, this has one copy for all reads. The value of each key is the key.
  const copy = { bytes: new Uint8Array(16), at: 0, length: 0, flags: 0, expiresAtMs: 0, revision: 1 };
  const view = (key: Uint8Array): StoredValue => {
    copy.bytes.set(key);
    copy.length = key.length;
    return copy;
  };
  const cache = new ThreadCache({
    link: { barrier: () => Promise.resolve(), read: unexpected, write: unexpected },
    reader: { view } as unknown as SharedReader,
    state: SharedState.create(1),
    lease: new LeaseView(new LeaseTable().memory, new HandClock(), () => {}),
    readConsistency: ReadLevel.linearizable,
    observeRead: () => {},
    clock: new HandClock(),
  });
  const keys = ['a', 'bc', 'def'];
  const found = await Promise.all(keys.map((key) => cache.read(utf8(key))));
  assert.deepEqual(
    found.map((one) => one && Buffer.from(one.value).toString()),
    keys,
  );
});

test('the main thread sends a large value only after this thread has reserved memory for it', async () => {
  const steps: string[] = [];
  let size = 1_000_000;
  const read = async (_keys: unknown, _level: unknown, _timeoutMs: unknown, maxBytes: number) => {
    steps.push(`read up to ${maxBytes}`);
    if (size > maxBytes) throw new ValuesTooLargeError(size);
    return [{ value: new Uint8Array(size), revision: 1, expiresAtMs: 0, flags: 0 }];
  };
  const cache = new ThreadCache({
    link: { barrier: () => Promise.resolve(), read, write: unexpected },
    reader: { view: () => 'ask' } as unknown as SharedReader,
    state: SharedState.create(1),
    lease: new LeaseView(new LeaseTable().memory, new HandClock(), () => {}),
    readConsistency: ReadLevel.linearizable,
    observeRead: () => {},
    clock: new HandClock(),
  });
  const admit = (bytes: number): void => {
    steps.push(`admit ${bytes}`);
    // The value grows before it is read again.
    if (size === 1_000_000) size = 2_000_000;
  };
  assert.equal((await cache.read(utf8('a'), { admit }))?.value.length, 2_000_000);
  assert.deepEqual(steps, [
    'read up to 16384',
    'admit 1000000',
    'read up to 1000000',
    'admit 2000000',
    'read up to 2000000',
  ]);
});
