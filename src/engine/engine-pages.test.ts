import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { EngineLink, EnginePrimary } from './engine-link.ts';
import { EnginePages } from './engine-pages.ts';

/** A server with several keys at each position of its hash table. A scan returns all keys of a position together. */
function node(name: string, places: readonly (readonly string[])[]): EnginePrimary {
  return {
    name,
    firstSlot: 0,
    write: () => Promise.reject(new Error('a scan writes nothing')),
    read: async (args) => {
      const [from, count] = [Number(args[1]), Number(args[5])];
      const keys: Uint8Array[] = [];
      let at = from;
      for (; at < places.length && keys.length < count; at++) keys.push(...places[at]!.map((key) => Buffer.from(key)));
      return [Buffer.from(`${at === places.length ? 0 : at}`), keys];
    },
  };
}

test('no page is larger than requested, and all pages together contain each key once', async () => {
  const places = [['a', 'b', 'c', 'd', 'e'], [], ['f'], ['g', 'h', 'i'], ['j', 'k', 'l', 'm']];
  const nodes = [node('one:1', places), node('two:1', [['n'], ['o', 'p', 'q']])];
  const link = {
    primaries: () => nodes,
    currentPrimaries: async () => nodes,
    runScript: async () => [Buffer.from('00'), -1],
  };
  const pages = new EnginePages(link as unknown as EngineLink, () => 0);
  for (let limit = 1; limit < 20; limit++) {
    const seen: string[] = [];
    let cursor = '';
    do {
      const page = await pages.page(Buffer.from(''), cursor, limit);
      assert.ok(page.keys.length <= limit, `${page.keys.length} of ${limit}`);
      seen.push(...page.keys.map(({ key }) => Buffer.from(key).toString()));
      cursor = page.cursor;
    } while (cursor !== '');
    assert.deepEqual(seen.sort(), [...'abcdefghijklmnopq'], `limit ${limit}`);
  }
  await assert.rejects(pages.page(Buffer.from(''), '0@three:1', 5), {
    code: 'bad-argument',
    message: /is no longer a primary/,
  });
});
