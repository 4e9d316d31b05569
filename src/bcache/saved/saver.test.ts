import assert from 'node:assert/strict';
import type { Stats } from 'node:fs';
import { type FileHandle, open, readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { temporaryDirectory, until } from '#testing';
import { createCache } from '../cache.ts';
import { connected } from '../test/local.ts';

const newDirectory = (): string => temporaryDirectory('bcache-saved-');

test('a cluster that was stopped completely starts with its saved values, except for expired ones', async () => {
  const file = join(newDirectory(), 'cache');
  const before = await createCache<unknown>({ maxKeys: 50_000 });
  for (let i = 0; i < 20_000; i++) before.set(`k${i}`, { i });
  before.namespace('users').set('1', new Map([['name', 'Ada']]), { tags: ['staff'] });
  before.set('short', 1, 1);
  before.set('long', 1, '1h');
  before.increment('n', 5);
  assert.ok((await before.save(file)) >= 20_003);
  // Windows has access lists instead of these bits.
  if (process.platform !== 'win32') assert.equal((await stat(file)).mode & 0o777, 0o600);
  await before.close();

  const [a, b] = await connected<unknown>(['a', 'b'], { maxKeys: 50_000 });
  assert.equal(await a!.load(file), 20_003);
  assert.deepEqual(
    [a!.get('k7'), a!.has('short'), a!.namespace('users').get('1')],
    [{ i: 7 }, false, new Map([['name', 'Ada']])],
  );
  assert.ok(a!.ttl('long')! <= 3_600_000);
  await until('the other node has it too', () => b!.stats().keys === 20_003);
  b!.increment('n');
  await until('it is counted', () => a!.get('n') === 6);
  a!.namespace('users').invalidateTags('staff');
  assert.equal(a!.namespace('users').has('1'), false);
  await Promise.all([a!.close(), b!.close()]);
});

test('writes and deletions after the save win, and each node can load its own file', async () => {
  const path = newDirectory();
  const [old, young] = [join(path, 'old'), join(path, 'young')];
  const before = await createCache<string>();
  before.set('kept', 'old').set('written', 'old').set('deleted', 'old');
  await before.save(old);
  await until('the clock goes on', () => before.set('written', 'new').delete('deleted') === false);
  await before.save(young);
  await before.close();
  const [a, b] = await connected<string>(['a', 'b']);
  await Promise.all([a!.load(old), b!.load(young)]);
  for (const cache of [a!, b!])
    await until(
      'they agree',
      () => cache.get('written') === 'new' && cache.get('kept') === 'old' && !cache.has('deleted'),
    );
  a!.set('kept', 'newest');
  assert.equal(await a!.load(old), 0);
  assert.equal(a!.get('kept'), 'newest');
  await Promise.all([a!.close(), b!.close()]);
});

test('a file that is incomplete, damaged, of a later format or not a saved file is an error, and nothing is loaded', async () => {
  const path = newDirectory();
  const file = join(path, 'cache');
  const before = await createCache<string>();
  for (let i = 0; i < 5_000; i++) before.set(`k${i}`, 'x'.repeat(50));
  await before.save(file);
  const whole = await readFile(file);
  const cache = await createCache<string>();
  const changed = Buffer.from(whole);
  changed[whole.length - 1_000]! ^= 1;
  const later = Buffer.from(whole);
  later[7] = 2;
  const cases: [string, Buffer, RegExp][] = [
    ['cut', whole.subarray(0, -20), /the file is truncated at offset \d+: expected \d+ bytes/],
    ['without an end', whole.subarray(0, -8), /the file is truncated at/],
    ['changed', changed, /checksum mismatch in \d+ bytes at offset \d+/],
    ['later', later, /format 2, but this version supports format 1/],
    ['other', Buffer.from('{"a": "something else"}'), /not a saved cache file/],
    ['empty', Buffer.alloc(0), /the file is truncated at offset 0/],
  ];
  for (const [name, bytes, message] of cases) {
    await writeFile(join(path, name), bytes);
    await assert.rejects(cache.load(join(path, name)), { code: 'damaged-file', message });
    assert.equal(cache.stats().keys, 0, name);
  }
  assert.equal(await cache.load(join(path, 'none')), undefined);
  await assert.rejects(cache.load(''), { code: 'bad-argument' });
  await assert.rejects(cache.load(path), { code: 'EISDIR' });
  await assert.rejects(cache.save(join(path, 'no', 'folder')), { code: 'ENOENT' });
  // A failed save keeps the existing file, and leaves no temporary file.
  const saving = before.save(file);
  await before.close();
  await assert.rejects(saving, { code: 'closed' });
  assert.deepEqual(await readFile(file), whole);
  assert.deepEqual(
    (await readdir(path)).filter((name) => name.endsWith('.tmp')),
    [],
  );
});

test('if the file is damaged after it was verified, the error does not claim that nothing was loaded', async (t) => {
  const file = join(newDirectory(), 'cache');
  const [before, cache] = [await createCache<string>(), await createCache<string>()];
  t.after(() => Promise.all([before.close(), cache.close()]));
  await before.set('key', 'value').save(file);
  const whole = await readFile(file);
  await using handle = await open(file);
  const { mock } = t.mock.method(Object.getPrototypeOf(handle) as FileHandle, 'stat');
  // Each pass over the file starts with `stat`. Remove the trailer before the second pass.
  const truncate = async (): Promise<Stats> => {
    await writeFile(file, whole.subarray(0, -8));
    return stat(file);
  };
  mock.mockImplementationOnce(truncate as FileHandle['stat'], 1);
  await assert.rejects(cache.load(file), { code: 'damaged-file', message: /truncated.*may be partially loaded/ });
  assert.equal(cache.get('key'), 'value');
  await assert.rejects(cache.load(file), { code: 'damaged-file', message: /truncated.*; nothing was loaded$/ });
});
