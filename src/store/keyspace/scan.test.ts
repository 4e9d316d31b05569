import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fromUtf8, utf8 } from '#base';
import { Store } from '../store.ts';

test('a scan finds each key with a prefix once, for every page size', () => {
  for (const size of [0, 1, 9_000]) {
    const store = new Store({ seed: 1 });
    const keys = Array.from({ length: size }, (_, i) => `user:${i}`).sort();
    // The value follows the key in its record, and must not be taken for a part of it.
    for (const key of keys) store.set(utf8(key), utf8('1'), { revision: 1 });
    for (const prefix of [undefined, '', 'user:11', 'other'])
      for (const limit of [3, 100, 20_000]) {
        const found: string[] = [];
        let place = 0;
        do {
          const page = store.scanFrom(place, limit, undefined, prefix === undefined ? undefined : utf8(prefix));
          for (const { key } of page.entries) found.push(fromUtf8(key));
          place = page.next;
        } while (place !== 0);
        assert.deepEqual(
          found.sort(),
          keys.filter((key) => key.startsWith(prefix ?? '')),
        );
      }
  }
});
